package snapshot

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
	"github.com/orrery-io/orrery/cluster/internal/raftquirks"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/overload/disk"
)

// newTestStore returns a snapshot store whose state machine has applied index 10.
func newTestStore(t *testing.T) (*Store, *Applier, *machinetest.Machine) {
	t.Helper()
	m := machinetest.New(nil)
	m.State.AppliedIndex, m.State.AppliedTerm = 10, 1
	file, err := logstore.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	var s *Store
	store, err := logstore.New(logstore.Config{
		Backend: file, WriteTimeout: time.Minute, AppliedIndex: func() uint64 { return 0 },
		MarkerIndex: func() uint64 { return s.MarkerIndex() }, MaxTrimmableIndex: func() uint64 { return s.MaxTrimmableIndex() },
		SnapshotTermAt: func(i uint64) (uint64, bool) { return s.TermAt(i) }, Fail: func(error) {}, OnDiskHang: func(error, <-chan struct{}) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	for i := range uint64(20) {
		if err := store.StoreLog(&raft.Log{Index: i + 1, Term: 1, Data: []byte("x")}); err != nil {
			t.Fatal(err)
		}
	}
	s = New(Config{
		Dir: t.TempDir(), Machine: m, LogStore: store, CopyRetention: time.Hour, RunContext: func() context.Context { return t.Context() },
		Log: slog.New(slog.NewTextHandler(t.Output(), nil)), DiskReserveBytes: func() int64 { return 0 },
	})
	if err := s.ResetDir(); err != nil {
		t.Fatal(err)
	}
	return s, NewApplier(s, ApplierConfig{Fail: func(err error) { t.Error(err) }, OnCorruption: func(err error) error { return err }, Failpoint: func(string) error { return nil }}), m
}

// takeLocalSnapshot makes the calls that Raft makes for a local snapshot, except Release.
func takeLocalSnapshot(t *testing.T, s *Store, snap raft.FSMSnapshot, index uint64) error {
	t.Helper()
	sink, err := s.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := snap.Persist(sink); err != nil {
		return err
	}
	return sink.Close()
}

// receiveSnapshot stores content as if another node had sent it, and opens it for Restore.
func receiveSnapshot(t *testing.T, s *Store, index uint64, content []byte) io.ReadCloser {
	t.Helper()
	sink, err := s.Create(1, index, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write(content); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := sink.Close(); err != nil {
			t.Fatal(err)
		}
	}
	meta, rc, err := s.Open(sink.ID())
	if err != nil || meta.Size != int64(len(content)) {
		t.Fatalf("open: %+v, %v", meta, err)
	}
	return rc
}

// wrappedReader wraps a reader in the same way as Raft.
type wrappedReader struct{ io.ReadCloser }

func (w wrappedReader) WrappedReadCloser() io.ReadCloser { return w.ReadCloser }

// newerSnapshotData returns the snapshot that a node with a newer state would send.
func newerSnapshotData(t *testing.T) []byte {
	t.Helper()
	m := machinetest.New(nil)
	m.State = machinetest.State{AppliedIndex: 60, AppliedTerm: 1, JobPayloads: []string{"x"}, SnapshotMarker: &fsm.SnapshotMarker{Index: 50, Term: 1, Configuration: raft.EncodeConfiguration(raft.Configuration{})}}
	path := t.TempDir() + "/copy"
	if _, err := m.CopyDatabaseTo(t.Context(), path); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestSnapshots(t *testing.T) {
	t.Run("local snapshot sets the marker once", func(t *testing.T) {
		s, a, m := newTestStore(t)
		snap, err := a.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if err := takeLocalSnapshot(t, s, snap, 12); err != nil {
			t.Fatal(err)
		}
		snap.Release()
		if marker, _ := m.LatestSnapshotMarker(); marker.Index != 12 {
			t.Errorf("marker %+v", marker)
		}
		if n, err := s.cfg.LogStore.Uint64OrZero(logstore.KeyHighestMarkerIndex); n != 12 || err != nil {
			t.Errorf("marker index in the log store = %d, %v; want 12", n, err)
		}
		if applied, _ := m.AppliedPosition(); applied != 12 {
			t.Errorf("applied index = %d, want it raised to the marker's index 12", applied)
		}
		if _, err := a.Snapshot(); !errors.Is(err, raft.ErrNothingNewToSnapshot) {
			t.Errorf("second Snapshot = %v, want ErrNothingNewToSnapshot", err)
		}
		list, err := s.List()
		if err != nil || len(list) != 1 || list[0].Index != 12 {
			t.Errorf("List = %+v, %v; want one snapshot at index 12", list, err)
		}
	})

	t.Run("local snapshot from before an install is rejected", func(t *testing.T) {
		s, a, m := newTestStore(t)
		snap, err := a.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Restore(wrappedReader{wrappedReader{receiveSnapshot(t, s, 50, newerSnapshotData(t))}}); err != nil {
			t.Fatal(err)
		}
		if err := takeLocalSnapshot(t, s, snap, 12); err == nil {
			t.Error("a stale local snapshot was accepted")
		}
		snap.Release()
		if marker, _ := m.LatestSnapshotMarker(); marker.Index != 50 {
			t.Errorf("marker %+v", marker)
		}
		if got := a.lastCommandIndex.Load(); got != 60 {
			t.Errorf("last command index = %d, want 60", got)
		}
		if n, err := s.cfg.LogStore.Uint64OrZero(logstore.KeyInstalledSnapshotIndex); n != 60 || err != nil {
			t.Errorf("installed index in the log store = %d, %v; want 60", n, err)
		}
		// Raft deletes the whole log after an installation.
		if err := s.cfg.LogStore.DeleteRange(1, 20); err != nil || s.cfg.LogStore.LastPosition() != (logstore.Position{}) {
			t.Errorf("the log still ends at %v, %v", s.cfg.LogStore.LastPosition(), err)
		}
	})

	t.Run("install waits until Raft releases a local snapshot", func(t *testing.T) {
		s, a, m := newTestStore(t)
		snap, err := a.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if err := takeLocalSnapshot(t, s, snap, 12); err != nil {
			t.Fatal(err)
		}
		rc := receiveSnapshot(t, s, 50, newerSnapshotData(t))
		done := make(chan error, 1)
		go func() { done <- a.Restore(rc) }()
		for epoch := uint64(0); epoch == 0; { // wait until Restore has started
			runtime.Gosched()
			s.mu.Lock()
			epoch = s.installEpoch
			s.mu.Unlock()
		}
		if marker, _ := m.LatestSnapshotMarker(); marker.Index != 12 {
			t.Error("Restore did not wait for Release")
		}
		snap.Release()
		if err := <-done; err != nil {
			t.Error(err)
		}
		if marker, _ := m.LatestSnapshotMarker(); marker.Index != 50 {
			t.Errorf("marker %+v", marker)
		}
	})

	t.Run("invalid snapshot changes nothing", func(t *testing.T) {
		s, a, m := newTestStore(t)
		rc := receiveSnapshot(t, s, 50, []byte("garbage"))
		if err := a.Restore(rc); err == nil {
			t.Error("garbage was installed")
		}
		if err := rc.Close(); err != nil {
			t.Error(err)
		}
		if applied, _ := m.AppliedPosition(); applied != 10 {
			t.Errorf("applied index = %d, want 10", applied)
		}
		if n, err := s.cfg.LogStore.Uint64OrZero(logstore.KeyInstalledSnapshotIndex); n != 0 || err != nil {
			t.Errorf("installed index in the log store = %d, %v; want 0", n, err)
		}
		if files, err := os.ReadDir(s.cfg.Dir); err != nil || len(files) != 0 {
			t.Errorf("snapshot directory contains %v, %v; want it empty", files, err)
		}
		if err := a.Restore(io.NopCloser(strings.NewReader("x"))); err == nil {
			t.Error("Restore accepted a reader that is not from this store")
		}
	})

	t.Run("cancelled snapshot leaves no files", func(t *testing.T) {
		s, _, _ := newTestStore(t)
		sink, err := s.Create(1, 50, 1, raft.Configuration{}, 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := sink.Write([]byte("half")); err != nil {
			t.Fatal(err)
		}
		for range 2 {
			if err := sink.Cancel(); err != nil {
				t.Error(err)
			}
		}
		if err := sink.Close(); err == nil {
			t.Error("Close succeeded after Cancel")
		}
		if files, err := os.ReadDir(s.cfg.Dir); err != nil || len(files) != 0 {
			t.Errorf("snapshot directory contains %v, %v; want it empty", files, err)
		}
		if empty, err := s.Create(1, 50, 1, raft.Configuration{}, 1, nil); err != nil || empty.Close() == nil {
			t.Error("an empty snapshot was accepted")
		}
		if err := s.newLocalSnapshot().Persist(foreignSink{}); err == nil {
			t.Error("Persist accepted a sink that is not from this store")
		}
	})

	t.Run("recent copy is reused and retains the log", func(t *testing.T) {
		s, a, m := newTestStore(t)
		if _, _, err := s.Open("none"); err == nil {
			t.Error("Open succeeded without a marker")
		}
		snap, err := a.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if err := takeLocalSnapshot(t, s, snap, 12); err != nil {
			t.Fatal(err)
		}
		snap.Release()
		var contents [2][]byte
		for i := range contents {
			meta, rc, err := s.Open("1-12")
			if err != nil || meta.Index != 12 {
				t.Fatalf("open: %+v, %v", meta, err)
			}
			if contents[i], err = io.ReadAll(rc); err != nil || int64(len(contents[i])) != meta.Size {
				t.Errorf("read %d of %d bytes: %v", len(contents[i]), meta.Size, err)
			}
			if err := errors.Join(rc.Close(), rc.Close()); err != nil {
				t.Error(err)
			}
		}
		if m.DatabaseCopyCount != 1 || !bytes.Equal(contents[0], contents[1]) {
			t.Errorf("got %d copies, want 1 that both readers share", m.DatabaseCopyCount)
		}
		m.State.AppliedIndex = 20
		m.Flush()
		if got := s.MaxTrimmableIndex(); got != 11 {
			t.Errorf("MaxTrimmableIndex = %d, want 11", got)
		}
		s.cfg.CopyRetention = 0
		s.latestCopy.finishedAt = time.Time{}
		_, rc, err := s.Open("1-12")
		if err != nil {
			t.Fatal(err)
		}
		if m.DatabaseCopyCount != 2 {
			t.Errorf("an expired copy was reused")
		}
		if err := rc.Close(); err != nil {
			t.Error(err)
		}
	})

	t.Run("copy from before an install is not reused", func(t *testing.T) {
		s, a, m := newTestStore(t)
		snap, err := a.Snapshot()
		if err != nil {
			t.Fatal(err)
		}
		if err := takeLocalSnapshot(t, s, snap, 12); err != nil {
			t.Fatal(err)
		}
		snap.Release()
		_, before, err := s.Open("1-12")
		if err != nil {
			t.Fatal(err)
		}
		if err := a.Restore(receiveSnapshot(t, s, 50, newerSnapshotData(t))); err != nil {
			t.Fatal(err)
		}
		meta, rc, err := s.Open("1-50")
		if err != nil {
			t.Fatal(err)
		}
		if meta.Index != 50 || m.DatabaseCopyCount != 2 {
			t.Errorf("got index %d after %d copies, want index 50 after 2", meta.Index, m.DatabaseCopyCount)
		}
		if _, err := io.ReadAll(before); err != nil {
			t.Errorf("reading the old copy after the install: %v", err)
		}
		if err := errors.Join(before.Close(), rc.Close()); err != nil {
			t.Error(err)
		}
	})
}

// TestTermOfSentMarkerIsRetained checks that a leader can still look up the term of a snapshot that
// it is sending, after it has taken a newer snapshot.
//
// The leader installs a snapshot at index 50, so its log never holds entry 50. It then opens a
// database copy for a follower and takes a new snapshot at index 65. Raft still needs the term of
// entry 50 to resume replication to the follower.
func TestTermOfSentMarkerIsRetained(t *testing.T) {
	s, a, m := newTestStore(t)
	if err := a.Restore(receiveSnapshot(t, s, 50, newerSnapshotData(t))); err != nil {
		t.Fatal(err)
	}
	if err := s.cfg.LogStore.DeleteRange(1, 20); err != nil {
		t.Fatal(err)
	}
	for i := uint64(51); i < 70; i++ {
		if err := s.cfg.LogStore.StoreLog(&raft.Log{Index: i, Term: 2}); err != nil {
			t.Fatal(err)
		}
	}
	m.State.SnapshotMarker.Configuration = raft.EncodeConfiguration(raft.Configuration{})
	_, rc, err := s.Open("1-50")
	if err != nil {
		t.Fatal(err)
	}
	defer rc.Close()
	m.State.AppliedIndex = 65
	snap, err := a.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	if err := takeLocalSnapshot(t, s, snap, 65); err != nil {
		t.Fatal(err)
	}
	snap.Release()
	var l raft.Log
	if err := s.cfg.LogStore.GetLog(50, &l); err != nil || l.Term != 1 || !raftquirks.IsTermOnly(&l) {
		t.Errorf("GetLog(50) = %+v, %v; want a term-only entry of term 1", l, err)
	}
	if err := s.cfg.LogStore.GetLog(49, &l); !errors.Is(err, raft.ErrLogNotFound) {
		t.Errorf("entry 49: %v", err)
	}
}

// foreignSink is a sink that does not belong to the store under test.
type foreignSink struct{ raft.SnapshotSink }

func TestReceivedFilesRespectDiskReserve(t *testing.T) {
	t.Parallel()
	s, _, _ := newTestStore(t)
	free, err := disk.FreeBytes(s.cfg.Dir)
	if err != nil {
		t.Fatal(err)
	}
	reserve := 2 * free
	s.cfg.DiskReserveBytes = func() int64 { return reserve }
	sink, err := s.Create(1, 30, 1, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := sink.Write([]byte("x")); err != nil {
		t.Errorf("Write with half of the reserve free: %v", err)
	}
	reserve = 8 * free
	if _, err := s.CreateBackupFile(1); err == nil {
		t.Error("an uploaded backup was allowed to use the space reserved for the Raft log")
	}
	if _, err := sink.Write([]byte("x")); err == nil {
		t.Error("a snapshot was allowed to use the space reserved for the Raft log")
	}
	if err := sink.Cancel(); err != nil {
		t.Error(err)
	}
}

func TestSentCopyIsDeletedEarlyOnALowDisk(t *testing.T) {
	t.Parallel()
	for _, low := range []bool{false, true} {
		s, applier, _ := newTestStore(t)
		s.cfg.DiskLow = func() bool { return low }
		snap, err := applier.Snapshot()
		if err == nil {
			err = takeLocalSnapshot(t, s, snap, 10)
		}
		if err != nil {
			t.Fatal(err)
		}
		snap.Release()
		_, sent, err := s.openCopy()
		if err != nil {
			t.Fatal(err)
		}
		if err := sent.Close(); err != nil {
			t.Fatal(err)
		}
		if files, _ := os.ReadDir(s.cfg.Dir); (len(files) == 0) != low || len(s.retentionPoints) != 1 {
			t.Errorf("low disk %v: %d files and %d retention points remain", low, len(files), len(s.retentionPoints))
		}
	}
}
