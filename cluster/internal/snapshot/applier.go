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

// errMachineFailed is what raft gets instead of results once the machine has failed. It is
// never shown to a caller.
var errMachineFailed = errors.New("the state machine has stopped")

// ApplierConfig says what an Applier does when something is wrong.
type ApplierConfig struct {
	// Fail ends the node.
	Fail func(error)
	// OnCorruption is called before that when the database was found to be damaged, and returns
	// with which error the node ends.
	OnCorruption func(error) error
	// Failpoint is called between two steps of an install; an error ends the work there. It is
	// for tests, and does nothing else.
	Failpoint func(step string) error
}

// Applier hands what raft has committed to the machine, and puts a received database in its
// place. Its methods that raft calls are called from one goroutine.
type Applier struct {
	cfg     ApplierConfig
	machine Machine
	store   *Store

	failed           atomic.Bool
	lastCommandIndex atomic.Uint64 // index of the newest applied command
	restoringBackup  atomic.Bool   // the database to be installed is a backup, of this node alone
	entryBuf         []fsm.Entry
}

// NewApplier makes an applier for the machine of s.
func NewApplier(s *Store, cfg ApplierConfig) *Applier {
	return &Applier{cfg: cfg, machine: s.machine, store: s}
}

// LastCommandIndex returns the index of the newest applied command.
func (a *Applier) LastCommandIndex() uint64 { return a.lastCommandIndex.Load() }

// SetLastCommandIndex says up to where the machine has applied before raft starts.
func (a *Applier) SetLastCommandIndex(index uint64) { a.lastCommandIndex.Store(index) }

// RestoringBackup reports whether a backup is being restored by this node.
func (a *Applier) RestoringBackup() bool { return a.restoringBackup.Load() }

// SetRestoringBackup says whether the next database to be installed is a backup, which this node
// alone has.
func (a *Applier) SetRestoringBackup(on bool) { a.restoringBackup.Store(on) }

var (
	_ raft.BatchingFSM        = (*Applier)(nil)
	_ raft.ConfigurationStore = (*Applier)(nil)
)

// ApplyBatch implements raft.BatchingFSM. An error of the machine ends the node: what
// was not applied must not be passed over, and it is no result for a caller.
func (a *Applier) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	for i := 0; i < len(logs); {
		if logs[i].Type == raft.LogConfiguration {
			if !a.failed.Load() {
				a.machine.StoreConfiguration(logs[i].Index, logs[i].Data)
			}
			i++
			continue
		}
		end := i
		for end < len(logs) && logs[end].Type == raft.LogCommand {
			end++
		}
		if end == i {
			a.fail(fmt.Errorf("entry %d is of type %s, which this version does not know", logs[i].Index, logs[i].Type))
			end++
		}
		a.apply(logs[i:end], out[i:end])
		i = end
	}
	return out
}

func (a *Applier) apply(logs []*raft.Log, out []any) {
	for i := range out {
		out[i] = errMachineFailed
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
		err = fmt.Errorf("the state machine answered %d of %d entries", len(results), len(logs))
	}
	if err != nil {
		a.fail(fmt.Errorf("apply entries %d to %d: %w", logs[0].Index, logs[len(logs)-1].Index, err))
		return
	}
	for i := range results {
		out[i] = results[i]
	}
	a.lastCommandIndex.Store(logs[len(logs)-1].Index)
}

// fail makes sure that nothing is applied after what failed, and ends the node.
func (a *Applier) fail(err error) {
	if a.failed.CompareAndSwap(false, true) {
		if database.IsMissingOrDamaged(err) {
			err = a.cfg.OnCorruption(err)
		}
		a.cfg.Fail(err)
	}
}

// Apply implements raft.FSM. Raft uses ApplyBatch instead.
func (a *Applier) Apply(l *raft.Log) any { return a.ApplyBatch([]*raft.Log{l})[0] }

// StoreConfiguration implements raft.ConfigurationStore. Raft hands configurations to
// ApplyBatch instead.
func (a *Applier) StoreConfiguration(index uint64, conf raft.Configuration) {
	a.machine.StoreConfiguration(index, raft.EncodeConfiguration(conf))
}

// Snapshot implements raft.FSM: it permits a new marker.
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

// Restore implements raft.FSM: it puts a database that was received in the place of
// the present one.
func (a *Applier) Restore(rc io.ReadCloser) error {
	if a.failed.Load() {
		return errMachineFailed
	}
	for {
		if r, ok := rc.(*receivedFile); ok {
			return a.installReceivedFile(r)
		}
		w, ok := rc.(raft.ReadCloserWrapper)
		if !ok {
			return fmt.Errorf("restore: %T is no snapshot of this store", rc)
		}
		rc = w.WrappedReadCloser()
	}
}

func (a *Applier) installReceivedFile(r *receivedFile) error {
	release := a.store.advanceEpochAndLockMarker()
	defer release()
	if err := a.failpoint("received"); err != nil {
		return err
	}
	before, _ := a.machine.AppliedPosition()
	rollback, err := a.store.beginInstall()
	if err != nil {
		return err
	}
	if err := a.failpoint("announced"); err != nil {
		return err
	}
	ctx := a.store.cfg.RunContext()
	if a.restoringBackup.Load() {
		// Raft takes an error for a reason to panic. A stop has to wait for what is left:
		// the file was tried out before.
		ctx = context.WithoutCancel(ctx)
	}
	marker, err := a.machine.InstallSnapshot(ctx, r.path, fsm.SnapshotMarker{
		Index: r.meta.Index, Term: r.meta.Term,
		ConfigurationIndex: r.meta.ConfigurationIndex, Configuration: raft.EncodeConfiguration(r.meta.Configuration),
	})
	if err != nil {
		// The machine refuses a file before it gives up what it has.
		return errors.Join(fmt.Errorf("install a received database: %w", err), rollback())
	}
	if err := a.failpoint("swapped"); err != nil {
		return err
	}
	if err := a.checkInstalled(r, marker, before); err != nil {
		a.fail(err)
		return err
	}
	if a.restoringBackup.Load() {
		if err := a.store.cfg.LogStore.SetPendingRestore(marker.Index, r.meta.Size); err != nil {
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

// failpoint is where a test may have the node die.
func (a *Applier) failpoint(name string) error {
	err := a.cfg.Failpoint(name)
	if err != nil {
		a.fail(err)
	}
	return err
}

// checkInstalled asserts what must be true of an installed database.
func (a *Applier) checkInstalled(r *receivedFile, marker fsm.SnapshotMarker, before uint64) error {
	applied, _ := a.machine.AppliedPosition()
	switch {
	case marker.Index < r.meta.Index:
		return fmt.Errorf("the installed database has its marker at %d, but %d was promised", marker.Index, r.meta.Index)
	case applied < marker.Index:
		return fmt.Errorf("the installed database has applied %d, less than its marker %d", applied, marker.Index)
	case applied < before:
		return fmt.Errorf("the installed database has applied %d, less than this node before: %d", applied, before)
	}
	return nil
}

// receivedFile is a database that came from another node, opened for Restore.
type receivedFile struct {
	*os.File
	path   string
	meta   raft.SnapshotMeta
	remove func() error
}

// Close removes the file: it was installed by now, or refused.
func (r *receivedFile) Close() error {
	err := r.File.Close()
	if removeErr := r.remove(); !errors.Is(removeErr, os.ErrNotExist) { // an install moves it away
		err = errors.Join(err, removeErr)
	}
	return err
}
