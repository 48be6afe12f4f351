package raftquirks

import (
	"bytes"
	"errors"
	"io"
	"runtime"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// recorder is a state machine, snapshot store and log store that records how Raft calls it.
type recorder struct {
	raft.MockFSM
	*raft.InmemStore
	raft.SnapshotStore

	created, written io.Writer
	opened, restored io.ReadCloser
	deleted          [][2]uint64 // the entries are kept
	onRelease        func()
	exitOnWrite      atomic.Bool
}

func record(n *node) *recorder {
	r := &recorder{InmemStore: n.store, SnapshotStore: n.snapshots, onRelease: func() {}}
	n.fsm = r
	n.logs = r
	n.snapshots = r
	return r
}

func (r *recorder) Create(v raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	sink, err := r.SnapshotStore.Create(v, index, term, conf, confIndex, t)
	r.created = sink
	return sink, err
}

func (r *recorder) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	meta, file, err := r.SnapshotStore.Open(id)
	r.opened = file
	return meta, file, err
}

func (r *recorder) Snapshot() (raft.FSMSnapshot, error) { return r, nil }
func (r *recorder) Release()                            { r.onRelease() }
func (r *recorder) IsMonotonic() bool                   { return true }

func (r *recorder) Persist(sink raft.SnapshotSink) error {
	r.written = sink
	return sink.Close()
}

func (r *recorder) Restore(file io.ReadCloser) error {
	if wrapper, ok := file.(raft.ReadCloserWrapper); ok {
		return r.Restore(wrapper.WrappedReadCloser())
	}
	r.restored = file
	return nil
}

func (r *recorder) DeleteRange(low, high uint64) error {
	r.deleted = append(r.deleted, [2]uint64{low, high})
	return nil
}

func (r *recorder) StoreLogs(logs []*raft.Log) error {
	if r.exitOnWrite.Load() {
		runtime.Goexit()
	}
	return r.InmemStore.StoreLogs(logs)
}

// snapshot.Store recognizes its own sink, and lets an installation proceed after Release.
func TestLocalSnapshotGetsTheSinkAndIsReleasedLast(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		r := record(n)
		var indexAtRelease string
		r.onRelease = func() { indexAtRelease = n.Stats()["last_snapshot_index"] }
		n.lead(t)
		must(t, n.Snapshot().Error())
		if r.written != r.created {
			t.Errorf("Persist received a %T, want the store's sink", r.written)
		}
		if indexAtRelease != "3" {
			t.Errorf("Raft's snapshot index was %q at Release, want 3", indexAtRelease)
		}
	})
}

// logstore.Store keeps the entries that a backup or a follower needs, and deletes them later.
func TestCompactionCoversEntriesThatWereKept(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		n.conf.TrailingLogs = 1
		r := record(n)
		n.lead(t)
		must(t, n.Snapshot().Error())
		must(t, n.Apply(nil, 0).Error())
		must(t, n.Snapshot().Error())
		if want := [][2]uint64{{1, 2}, {1, 3}}; !slices.Equal(r.deleted, want) {
			t.Errorf("Raft deleted %v, want %v", r.deleted, want)
		}
	})
}

// snapshot.Applier installs the file by name, and logstore.Store then allows one deletion of the whole log.
func TestInstallationPassesTheFileAndDeletesTheLogInOneCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, twoVoters)
		r := record(n)
		n.start(t)
		n.accepts(t, entriesRequest(5))
		n.install(t, snapshotRequest())
		if r.restored == nil || r.restored != r.opened {
			t.Errorf("Restore received a %T, want the store's file", r.restored)
		}
		if want := [][2]uint64{{1, 5}}; !slices.Equal(r.deleted, want) {
			t.Errorf("Raft deleted %v, want %v", r.deleted, want)
		}
	})
}

// backupFile records the writer to which it is copied.
type backupFile struct {
	bytes.Buffer
	target io.Writer
}

func (f *backupFile) WriteTo(w io.Writer) (int64, error) {
	f.target = w
	return 0, nil
}

// snapshot.RestoreSource renames a backup into the sink, and job IDs continue from the index.
func TestRestoreCallsWriteToAndUsesTheNextIndex(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		r := record(n)
		n.lead(t)
		var file backupFile
		must(t, n.Restore(&raft.SnapshotMeta{Version: raft.SnapshotVersionMax, Index: 99}, &file, 0))
		if file.target != r.created {
			t.Errorf("WriteTo received a %T, want the store's sink", file.target)
		}
		if got := n.Stats()["last_snapshot_index"]; got != "100" {
			t.Errorf("the snapshot has index %s, want 100", got)
		}
	})
}

// logstore.Store ends Raft's goroutine after a storage error. The node then still reports its status
// and shuts down.
func TestGoexitInAWriteAcknowledgesNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, twoVoters)
		record(n).exitOnWrite.Store(true)
		n.start(t)
		if n.accepts(t, entriesRequest(2)) {
			t.Error("the node acknowledged an entry that it did not store")
		}
		if got := n.GetConfiguration().Configuration().Servers; !slices.Equal(got, twoVoters) {
			t.Errorf("got the servers %v, want %v", got, twoVoters)
		}
		must(t, n.Shutdown().Error())
	})
}

// The proposer's callers retry a command after ErrNotLeader, even if it is not idempotent.
func TestErrNotLeaderMeansThatNothingWasWritten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		n.lead(t)
		n.AddVoter("b", "b", 0, 0) // "b" is unreachable, so the leader loses its quorum
		synctest.Wait()
		want := n.LastIndex() + 1
		if err := n.Apply(nil, 0).Error(); !errors.Is(err, raft.ErrLeadershipLost) {
			t.Errorf("a stored entry failed with %v, want ErrLeadershipLost", err)
		}
		if err := n.Apply(nil, 0).Error(); !errors.Is(err, raft.ErrNotLeader) || n.LastIndex() != want {
			t.Errorf("got %v and last index %d, want ErrNotLeader and %d", err, n.LastIndex(), want)
		}
	})
}
