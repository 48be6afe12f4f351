package snapshot

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/database"
)

// errMachineFailed is returned to Raft in place of results after the state machine has failed.
// Clients never see it.
var errMachineFailed = errors.New("the state machine has stopped")

// ApplierConfig holds an Applier's failure callbacks.
type ApplierConfig struct {
	// Fail stops the node with the given error.
	Fail func(error)
	// OnCorruption is called before Fail if the database is missing or damaged. It returns the
	// error to pass to Fail.
	OnCorruption func(error) error
	// Failpoint is a test hook that is called between the steps of a snapshot installation.
	// Returning an error stops the installation at that step.
	Failpoint func(step string) error
}

// Applier is Raft's FSM. It applies committed entries to the state machine and installs received
// databases. Raft calls its FSM methods from a single goroutine.
type Applier struct {
	cfg     ApplierConfig
	machine Machine
	store   *Store

	failed           atomic.Bool
	lastCommandIndex atomic.Uint64 // index of the newest applied command
	restoringBackup  atomic.Bool   // the next database to install is a backup that only this node has
	entryBuf         []fsm.Entry
}

// NewApplier returns an Applier for the state machine of s.
func NewApplier(s *Store, cfg ApplierConfig) *Applier {
	return &Applier{cfg: cfg, machine: s.machine, store: s}
}

// LastCommandIndex returns the index of the newest applied command.
func (a *Applier) LastCommandIndex() uint64 { return a.lastCommandIndex.Load() }

// SetLastCommandIndex sets the initial result of LastCommandIndex. Call it before Raft starts.
func (a *Applier) SetLastCommandIndex(index uint64) { a.lastCommandIndex.Store(index) }

// RestoringBackup reports whether this node is restoring a backup.
func (a *Applier) RestoringBackup() bool { return a.restoringBackup.Load() }

// SetRestoringBackup sets whether the next database to be installed is a backup that this node is
// restoring. No other node has that database yet.
func (a *Applier) SetRestoringBackup(on bool) { a.restoringBackup.Store(on) }

var _ raft.BatchingFSM = (*Applier)(nil)

// ApplyBatch implements raft.BatchingFSM. If the state machine returns an error, ApplyBatch stops
// the node. The node must not continue after such an error, because it would then skip a committed
// entry.
func (a *Applier) ApplyBatch(logs []*raft.Log) []any {
	responses := make([]any, len(logs))
	for i := 0; i < len(logs); {
		if logs[i].Type == raft.LogConfiguration {
			if !a.failed.Load() {
				a.machine.StoreConfiguration(logs[i].Index, logs[i].Data)
			}
			i++
			continue
		}

		// Pass each run of consecutive commands to the state machine in one call.
		end := i
		for end < len(logs) && logs[end].Type == raft.LogCommand {
			end++
		}
		if end == i {
			a.fail(fmt.Errorf("log entry %d has type %s, which this version does not support", logs[i].Index, logs[i].Type))
			end++ // the applier has failed now, so apply only sets this entry's response to errMachineFailed
		}
		a.apply(logs[i:end], responses[i:end])
		i = end
	}
	return responses
}

// apply applies commands and stores their results in responses, or errMachineFailed if it cannot.
func (a *Applier) apply(logs []*raft.Log, responses []any) {
	for i := range responses {
		responses[i] = errMachineFailed
	}
	if a.failed.Load() {
		return
	}

	a.entryBuf = a.entryBuf[:0]
	for _, l := range logs {
		a.entryBuf = append(a.entryBuf, fsm.Entry{Index: l.Index, Term: l.Term, Data: l.Data})
	}
	results, err := a.machine.Apply(a.entryBuf)
	clear(a.entryBuf)
	if err == nil && len(results) != len(logs) {
		err = fmt.Errorf("the state machine returned %d results for %d entries", len(results), len(logs))
	}
	if err != nil {
		a.fail(fmt.Errorf("apply entries %d to %d: %w", logs[0].Index, logs[len(logs)-1].Index, err))
		return
	}

	for i := range results {
		responses[i] = results[i]
	}
	a.lastCommandIndex.Store(logs[len(logs)-1].Index)
}

// fail stops the node and prevents any further entries from being applied.
func (a *Applier) fail(err error) {
	if a.failed.CompareAndSwap(false, true) {
		if database.IsMissingOrDamaged(err) {
			err = a.cfg.OnCorruption(err)
		}
		a.cfg.Fail(err)
	}
}

// Apply implements raft.FSM. Raft never calls Apply, because Applier also implements ApplyBatch.
func (a *Applier) Apply(l *raft.Log) any { return a.ApplyBatch([]*raft.Log{l})[0] }

// Snapshot implements raft.FSM. It copies no data, because the database itself serves as the
// snapshot. Persisting the result only records a snapshot marker in the database.
func (a *Applier) Snapshot() (raft.FSMSnapshot, error) {
	if a.failed.Load() {
		return nil, errMachineFailed
	}

	applied, _ := a.machine.AppliedPosition()
	if marker, _ := a.machine.LatestSnapshotMarker(); applied <= marker.Index {
		return nil, raft.ErrNothingNewToSnapshot
	}
	return a.store.newLocalSnapshot(), nil
}

// Restore implements raft.FSM. It replaces the current database with a received database.
func (a *Applier) Restore(rc io.ReadCloser) error {
	if a.failed.Load() {
		return errMachineFailed
	}

	// Raft wraps the reader that Store.Open returned, so unwrap it to get to the file.
	for {
		if received, ok := rc.(*receivedDatabase); ok {
			return a.installReceivedFile(received)
		}
		wrapper, ok := rc.(raft.ReadCloserWrapper)
		if !ok {
			return fmt.Errorf("restore: %T is not a snapshot from this store", rc)
		}
		rc = wrapper.WrappedReadCloser()
	}
}

// installReceivedFile replaces the database with a received one. It records the start and the end of
// the installation in the log store, so that the next start can recover from a crash in between.
func (a *Applier) installReceivedFile(received *receivedDatabase) error {
	release := a.store.advanceEpochAndLockMarker()
	defer release()
	if err := a.failpoint("received"); err != nil {
		return err
	}

	previouslyApplied, _ := a.machine.AppliedPosition()
	rollback, err := a.store.beginInstall()
	if err != nil {
		return err
	}
	if err := a.failpoint("announced"); err != nil {
		return err
	}

	ctx := a.store.cfg.RunContext()
	if a.restoringBackup.Load() {
		// When restoring a backup, finish the installation even if the node is shutting down. A
		// cancelled installation would return an error, and Raft panics if restoring a backup
		// fails. The backup itself has already been validated.
		ctx = context.WithoutCancel(ctx)
	}
	marker, err := a.machine.InstallSnapshot(ctx, received.Name(), markerOf(&received.meta))
	if err != nil {
		// The installation failed, so undo the log store's record that one is in progress. The old
		// database is still usable, because the state machine validates the received file before
		// replacing the database with it.
		return errors.Join(fmt.Errorf("install received database: %w", err), rollback())
	}
	if err := a.failpoint("swapped"); err != nil {
		return err
	}

	if err := a.checkInstalled(received, marker, previouslyApplied); err != nil {
		a.fail(err)
		return err
	}
	if a.restoringBackup.Load() {
		if err := a.store.cfg.LogStore.SetPendingRestore(marker.Index, received.meta.Size); err != nil {
			return err
		}
	}
	if err := a.store.finishInstall(); err != nil {
		a.fail(err)
		return err
	}

	applied, _ := a.machine.AppliedPosition()
	a.lastCommandIndex.Store(applied)
	a.store.metrics.snapshotInstalls.Inc()
	return a.failpoint("noted")
}

// failpoint lets a test simulate a crash at the named step.
func (a *Applier) failpoint(name string) error {
	err := a.cfg.Failpoint(name)
	if err != nil {
		a.fail(err)
	}
	return err
}

// checkInstalled verifies the snapshot marker and the applied index of a newly installed database.
func (a *Applier) checkInstalled(received *receivedDatabase, marker fsm.SnapshotMarker, previouslyApplied uint64) error {
	applied, _ := a.machine.AppliedPosition()
	switch {
	case marker.Index < received.meta.Index:
		return fmt.Errorf("the installed database has snapshot index %d, lower than the announced index %d",
			marker.Index, received.meta.Index)
	case applied < marker.Index:
		return fmt.Errorf("the installed database has applied index %d, lower than its snapshot index %d", applied, marker.Index)
	case applied < previouslyApplied:
		return fmt.Errorf("the installed database has applied index %d, lower than this node's previous applied index %d",
			applied, previouslyApplied)
	}
	return nil
}

// receivedDatabase is a database received from another node and opened for Restore.
type receivedDatabase struct {
	*os.File
	meta raft.SnapshotMeta
}

// Close closes and removes the file. By the time Close is called, the file has been either
// installed or rejected.
func (r *receivedDatabase) Close() error {
	err := r.File.Close()
	// The file is already gone if it was installed.
	if removeErr := os.Remove(r.Name()); !errors.Is(removeErr, os.ErrNotExist) {
		err = errors.Join(err, removeErr)
	}
	return err
}
