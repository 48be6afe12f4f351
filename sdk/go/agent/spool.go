package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/internal/shared/atomicfs"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// resultSpool stores undelivered results on disk, so that they survive a restart. While the agent
// is disconnected, results are stored immediately. Otherwise, a result is stored only if it is not
// acknowledged within unackedSpoolDelay.
//
// Each result has its own file. The file contains one protocol frame with these messages:
//   - The dispatch, without its payload.
//   - The result.
//   - The unacknowledged log lines, if any.
//
// All stored results belong to one cluster, whose ID is in the file spoolClusterFile.
//
// The zero value stores nothing.
type resultSpool struct {
	dir string
	// writeRequested signals that there may be results to store. Its capacity is 1.
	writeRequested chan struct{}
	// cleanupRequested signals that executor.obsoleteSpoolFiles is not empty. Its capacity is 1.
	cleanupRequested chan struct{}
}

const (
	spoolFileSuffix  = ".result"
	spoolClusterFile = "cluster"
	// unackedSpoolDelay is how long a result may go unacknowledged before it is stored on disk. The
	// delay is short because the agent takes several seconds to detect a dead connection. If the
	// agent crashed during those seconds, a result that was only in memory would be lost.
	unackedSpoolDelay = 100 * time.Millisecond
)

// path returns the name of an attempt's file. The names sort by job ID and then by fencing token.
func (s resultSpool) path(at *attempt) string {
	return filepath.Join(s.dir, fmt.Sprintf("%020d-%020d%s", at.id(), at.fence(), spoolFileSuffix))
}

// write stores an attempt's result durably.
func (s resultSpool) write(at *attempt) error {
	dispatch := wire.Dispatch{
		Job:         at.id(),
		Fence:       at.fence(),
		Type:        at.rawJob.Type,
		Queue:       at.rawJob.Queue,
		Attempt:     at.rawJob.Attempt,
		MaxAttempts: at.rawJob.MaxAttempts,
		LeaseMillis: at.leaseDuration.Milliseconds(),
	}
	msgs := []wire.Message{{Dispatch: &dispatch}, {Result: at.result}}
	if lines := at.logBuffer.unackedLines(); len(lines) > 0 {
		msgs = append(msgs, wire.Message{Log: &wire.Log{Job: dispatch.Job, Fence: dispatch.Fence, Lines: lines}})
	}

	frame, err := wire.AppendFrame(nil, wire.Msgpack, msgs)
	if err != nil {
		return err
	}
	return atomicfs.WriteFile(s.path(at), frame)
}

// read loads a finished attempt from a file.
func (s resultSpool) read(name string, e *executor) (*attempt, error) {
	frame, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	// A result and its log can exceed the size of a frame.
	msgs, err := wire.DecodeFrame(wire.Msgpack, frame, wire.DecodeLimits{MaxBytes: len(frame)})
	if err != nil {
		return nil, err
	}
	if len(msgs) < 2 || msgs[0].Dispatch == nil || msgs[1].Result == nil {
		return nil, errors.New("the file contains no result")
	}

	at := newAttempt(msgs[0].Dispatch, e)
	at.phase = phaseFinished
	at.result = msgs[1].Result
	at.spooled = true
	if at.result.Job != at.id() || at.result.Fence != at.fence() {
		return nil, errors.New("the file's result belongs to a different attempt")
	}
	// A node would reject an invalid result. Because the file survives restarts, sending it unchanged could stop
	// the agent every time that it starts.
	if err := removeInvalidResult(at.result); err != nil {
		discardResult(at.result, err)
	}

	if len(msgs) > 2 && msgs[2].Log != nil {
		at.logBuffer.loadSpooledLines(msgs[2].Log.Lines)
	}
	at.logBuffer.close()
	return at, nil
}

// loadSpool adds the spooled results to the outbox. It is called before the first connection.
func (e *executor) loadSpool(dir string) error {
	e.spool = resultSpool{dir: dir, writeRequested: make(chan struct{}, 1), cleanupRequested: make(chan struct{}, 1)}
	files, err := atomicfs.ListFilesAndRemovePartial(dir, spoolFileSuffix)
	if err != nil {
		return err
	}
	id, err := os.ReadFile(filepath.Join(dir, spoolClusterFile))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	e.spooledClusterID = string(id)

	e.mu.Lock()
	defer e.mu.Unlock()
	for _, name := range files {
		at, err := e.spool.read(name, e)
		if err != nil {
			e.log.Warn("cannot read a stored result; skipping the file", "file", name, "error", err)
			continue
		}
		at.olderAttempt = e.newestAttemptByJob[at.id()]
		e.newestAttemptByJob[at.id()] = at
		e.outbox.add(at)
	}

	if n := e.outbox.resultCount; n > 0 {
		e.clusterID = e.spooledClusterID
		e.log.Info("loaded undelivered results from the outbox directory", "count", n)
	}
	return nil
}

// spoolIfOffline stores the unacknowledged results on disk if the agent is disconnected.
func (e *executor) spoolIfOffline() {
	if e.spool.dir != "" && e.sendQueue.offline() {
		e.spoolResults()
	}
}

// markFileObsolete asks runSpool to delete an attempt's stored result. It does not delete the file
// itself, because the caller holds e.mu. Waiting for the disk with that lock held would delay
// heartbeats.
//
// If the agent crashes before the file is deleted, the result is sent again after the restart. The
// duplicate is harmless.
func (e *executor) markFileObsolete(at *attempt) {
	e.obsoleteSpoolFiles = append(e.obsoleteSpoolFiles, e.spool.path(at))
	chanutil.Notify(e.spool.cleanupRequested)
}

// removeObsoleteFiles deletes the files passed to markFileObsolete.
func (e *executor) removeObsoleteFiles() {
	e.spoolMu.Lock()
	defer e.spoolMu.Unlock()
	e.removeObsoleteFilesLocked()
}

// removeObsoleteFilesLocked is like removeObsoleteFiles, but the caller holds e.spoolMu.
func (e *executor) removeObsoleteFilesLocked() {
	e.mu.Lock()
	files := e.obsoleteSpoolFiles
	e.obsoleteSpoolFiles = nil
	e.mu.Unlock()
	for _, file := range files {
		_ = os.Remove(file)
	}
}

// storeClusterID writes the cluster's ID to the spool directory, before that cluster's results are
// written there.
//
// If the ID has changed, it first deletes the files of the previous cluster's discarded results.
// Otherwise, after a crash, those results would appear to belong to the new cluster. The caller
// holds e.spoolMu.
func (e *executor) storeClusterID(id string) error {
	if id == e.spooledClusterID {
		return nil
	}
	e.removeObsoleteFilesLocked()
	if err := atomicfs.WriteFile(filepath.Join(e.spool.dir, spoolClusterFile), []byte(id)); err != nil {
		return err
	}
	e.spooledClusterID = id
	return nil
}

// runSpool does the spool's disk I/O in the background until ctx is done. It stores results whose
// acknowledgement is overdue, and deletes the files of acknowledged results.
func (e *executor) runSpool(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.spool.cleanupRequested:
			e.removeObsoleteFiles()
			continue
		case <-e.spool.writeRequested:
		}
		if !e.spoolResults() {
			select { // back off, because the disk may be full
			case <-ctx.Done():
			case <-time.After(logResendInterval):
			}
		}
	}
}

// spoolResults stores the unacknowledged results on disk and reports whether all writes succeeded.
func (e *executor) spoolResults() bool {
	e.spoolMu.Lock()
	defer e.spoolMu.Unlock()
	ok := true

	e.mu.Lock()
	clusterID := e.clusterID
	var unspooled []*attempt
	e.forEachAttempt(func(at *attempt) {
		if at.result != nil && !at.spooled && !at.revoked.Load() {
			at.spooled = true
			unspooled = append(unspooled, at)
		}
	})
	e.mu.Unlock()

	for _, at := range unspooled {
		err := e.storeClusterID(clusterID)
		if err == nil {
			err = e.spool.write(at)
		}
		e.mu.Lock()
		if e.findAttempt(at.id(), at.fence()) != at {
			e.markFileObsolete(at) // the result was acknowledged during the write
		}
		if err != nil {
			at.spooled = false
			ok = false // keep the result in memory and retry later
			e.log.With(at.rawJob.traceAttr()).Warn("cannot write a result to disk; the result will be lost if the agent exits before delivering it",
				"job_id", int64(at.id()), "error", err)
		}
		e.mu.Unlock()
	}
	return ok
}
