package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/orrery-io/orrery/internal/atomicfs"
	"github.com/orrery-io/orrery/internal/wire"
)

// shelf has results on disk that could not be delivered: those of handlers that have returned while
// there was no connection, and those that were not acknowledged within shelveAfter. So they
// outlive the process.
//
// A result is a file with one frame: the dispatch without its payload, the log lines that are not
// recorded, and the result. The zero value keeps nothing.
type shelf struct {
	dir string
	// overdue has room for one token: a result has waited for shelveAfter.
	overdue chan struct{}
	// sweep has room for one token: executor.obsolete is not empty.
	sweep chan struct{}
}

const (
	shelfEnd = ".result"
	// shelveAfter is short, because it takes seconds to notice that a network has gone silent.
	shelveAfter = 100 * time.Millisecond
)

// file is the name of an attempt's file. Their order is that of the attempts.
func (s shelf) file(at *attempt) string {
	return filepath.Join(s.dir, fmt.Sprintf("%020d-%020d%s", at.id(), at.fence(), shelfEnd))
}

// write returns when the result is on disk.
func (s shelf) write(at *attempt) error {
	d := wire.Dispatch{
		Job: at.id(), Fence: at.fence(), Type: at.raw.Type, Queue: at.raw.Queue, Attempt: at.raw.Attempt, MaxAttempts: at.raw.MaxAttempts,
		Lease: at.lease.Milliseconds(),
	}
	msgs := []wire.Message{{Dispatch: &d}, {Result: at.result}}
	if lines := at.log.unrecorded(); len(lines) > 0 {
		msgs = append(msgs, wire.Message{Log: &wire.Log{Job: d.Job, Fence: d.Fence, Lines: lines}})
	}
	b, err := wire.AppendFrame(nil, wire.Msgpack, msgs)
	if err != nil {
		return err
	}
	return atomicfs.WriteFile(s.file(at), b)
}

// read returns an attempt that has its result.
func (s shelf) read(name string, e *executor) (*attempt, error) {
	b, err := os.ReadFile(name)
	if err != nil {
		return nil, err
	}
	msgs, err := wire.DecodeFrame(wire.Msgpack, b, wire.Limits{})
	if err != nil {
		return nil, err
	}
	if len(msgs) < 2 || msgs[0].Dispatch == nil || msgs[1].Result == nil {
		return nil, errors.New("it has no result")
	}
	at := newAttempt(msgs[0].Dispatch, e)
	at.phase, at.result, at.shelved = ended, msgs[1].Result, true
	if at.result.Job != at.id() || at.result.Fence != at.fence() {
		return nil, errors.New("it has the result of another attempt")
	}
	if len(msgs) > 2 && msgs[2].Log != nil {
		at.log.restore(msgs[2].Log.Lines, e.out)
	}
	at.log.close()
	return at, nil
}

// open puts what is on the shelf into the outbox. It is called before there is a connection.
func (e *executor) open(dir string) error {
	e.shelf = shelf{dir: dir, overdue: make(chan struct{}, 1), sweep: make(chan struct{}, 1)}
	files, err := atomicfs.List(dir, shelfEnd)
	if err != nil {
		return err
	}
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, name := range files {
		at, err := e.shelf.read(name, e)
		if err != nil {
			e.log.Warn("a result on disk can't be read, and is left there", "file", name, "error", err)
			continue
		}
		at.older = e.held[at.id()]
		e.held[at.id()] = at
		e.outbox.add(at)
	}
	if n := e.outbox.count; n > 0 {
		e.log.Info("results of an earlier process wait to be delivered", "count", n)
	}
	return nil
}

// store writes what is in the outbox to disk while there is no connection.
func (e *executor) store() {
	if e.shelf.dir != "" && e.out.offline() {
		e.shelve()
	}
}

// discardFile schedules the deletion of a stored result. The caller holds e.mu, which heartbeats
// need, so it must not wait for the disk. A file that survives a crash is only delivered again.
func (e *executor) discardFile(at *attempt) {
	e.obsolete = append(e.obsolete, e.shelf.file(at))
	kick(e.shelf.sweep)
}

// removeObsolete deletes the files passed to discardFile.
func (e *executor) removeObsolete() {
	e.mu.Lock()
	files := e.obsolete
	e.obsolete = nil
	e.mu.Unlock()
	for _, file := range files {
		_ = os.Remove(file)
	}
}

// runShelf stores results whose acknowledgement is overdue and deletes acknowledged ones, until
// ctx ends.
func (e *executor) runShelf(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-e.shelf.sweep:
			e.removeObsolete()
			continue
		case <-e.shelf.overdue:
		}
		if !e.shelve() {
			select { // the disk is full, and will not have room at once
			case <-ctx.Done():
			case <-time.After(resendAfter):
			}
		}
	}
}

// shelve writes what is in the outbox to disk, and reports whether that has worked.
func (e *executor) shelve() bool {
	ok := true
	e.mu.Lock()
	var fresh []*attempt
	e.all(func(at *attempt) {
		if at.phase == ended && at.result != nil && !at.shelved && !at.revoked.Load() {
			at.shelved = true
			fresh = append(fresh, at)
		}
	})
	e.mu.Unlock()
	for _, at := range fresh {
		err := e.shelf.write(at)
		e.mu.Lock()
		if e.find(at.id(), at.fence()) != at {
			e.discardFile(at) // it was acknowledged in the meantime
		}
		if err != nil {
			at.shelved, ok = false, false // it stays in memory, and is tried again
			e.log.Warn("a result was not written to disk, and is lost if the agent ends before there is a connection",
				"job_id", int64(at.id()), "error", err)
		}
		e.mu.Unlock()
	}
	return ok
}
