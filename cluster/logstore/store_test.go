package logstore

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
)

// newStoreWithEntries returns a store with entries 1 to n in term 1.
func newStoreWithEntries(t *testing.T, n int) *Store {
	t.Helper()
	file, err := Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = file.Close() })
	s, err := New(Config{
		Backend: file, WriteTimeout: time.Minute,
		MaxTrimmableIndex: func() uint64 { return math.MaxUint64 }, AppliedIndex: func() uint64 { return 0 }, MarkerIndex: func() uint64 { return 0 },
		SnapshotTermAt: func(uint64) (uint64, bool) { return 0, false }, Fail: func(error) {}, OnDiskHang: func(error, <-chan struct{}) {},
	})
	if err != nil {
		t.Fatal(err)
	}
	var logs []*raft.Log
	for i := range n {
		logs = append(logs, &raft.Log{Index: uint64(i + 1), Term: 1, Data: []byte("x")})
	}
	if err := s.StoreLogs(logs); err != nil {
		t.Fatal(err)
	}
	return s
}

// gaplessRangeText checks that the log has no gap, and returns its range as "first-last".
func gaplessRangeText(t *testing.T, s *Store) string {
	t.Helper()
	first, err := s.FirstIndex()
	if err != nil {
		t.Fatal(err)
	}
	last, err := s.LastIndex()
	if err != nil {
		t.Fatal(err)
	}
	for i := first; i <= last && i > 0; i++ {
		var l raft.Log
		if err := s.GetLog(i, &l); err != nil || l.Index != i {
			t.Fatalf("entry %d: %+v, %v", i, l, err)
		}
	}
	return fmt.Sprintf("%d-%d", first, last)
}

func TestDeleteRange(t *testing.T) {
	tests := []struct {
		name                       string
		trimmable, applied, marker uint64
		installed                  bool
		low, high                  uint64
		want                       string
		wantErr                    string
	}{
		{name: "start of the log", trimmable: 2000, applied: 2000, marker: 1500, low: 1, high: 1000, want: "1001-2000"},
		{name: "only up to the trimmable index", trimmable: 700, applied: 2000, marker: 1500, low: 1, high: 1000, want: "701-2000"},
		{name: "nothing is trimmable", trimmable: 0, applied: 2000, marker: 1500, low: 1, high: 1000, want: "1-2000"},
		{name: "end of the log", trimmable: 5, applied: 900, marker: 800, low: 901, high: 2000, want: "1-900"},
		{name: "the whole log conflicts with a new leader", applied: 0, marker: 0, low: 1, high: 2000, want: "0-0"},
		{name: "the whole log after a snapshot installation", trimmable: 5, applied: 3000, marker: 1000, installed: true, low: 1, high: 2000, want: "0-0"},
		{name: "applied entries cannot be deleted", trimmable: 5, applied: 900, marker: 800, low: 900, high: 2000, want: "1-2000", wantErr: "the current leader lacks"},
		{name: "a range across the marker cannot be deleted", trimmable: 2000, applied: 900, marker: 800, low: 1, high: 2000, want: "1-2000", wantErr: "the current leader lacks"},
		{name: "a conflict below the marker is not compaction", trimmable: 2000, applied: 2000, marker: 2000, low: 900, high: 2000, want: "1-2000", wantErr: "the current leader lacks"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s := newStoreWithEntries(t, 2000)
			s.cfg.MaxTrimmableIndex = func() uint64 { return tt.trimmable }
			s.cfg.AppliedIndex = func() uint64 { return tt.applied }
			s.cfg.MarkerIndex = func() uint64 { return tt.marker }
			var failed error
			s.cfg.Fail = func(err error) { failed = err }
			if tt.installed {
				s.MarkSnapshotInstalled()
			}
			err := s.DeleteRange(tt.low, tt.high)
			if tt.wantErr == "" && err != nil {
				t.Error(err)
			}
			if tt.wantErr != "" && (err == nil || failed == nil || !strings.Contains(err.Error(), tt.wantErr)) {
				t.Errorf("DeleteRange returned %v and Fail received %v, want ErrLostCommits", err, failed)
			}
			if got := gaplessRangeText(t, s); got != tt.want {
				t.Errorf("kept entries %s, want %s", got, tt.want)
			}
		})
	}
}

func TestLargeEntriesAreDeletedInSmallerBatches(t *testing.T) {
	s := newStoreWithEntries(t, 1)
	s.totalBytesWritten.Store(deleteBatchBytes - 250)
	for _, l := range makeEntries(1, 2, 6, 100) {
		if err := s.StoreLog(l); err != nil {
			t.Fatal(err)
		}
	}
	if first, second := s.batchEnd(1), s.batchEnd(5); first != 4 || second != 4+deleteBatchSize {
		t.Errorf("the batches end at %d and %d, want 4 and %d", first, second, 4+deleteBatchSize)
	}
}

func TestStoreLogs(t *testing.T) {
	for _, bad := range []*raft.Log{{Index: 12, Term: 1}, {Index: 10, Term: 1}, {Index: 11, Term: 0}} {
		s := newStoreWithEntries(t, 10)
		if err := s.StoreLog(bad); err == nil || !strings.Contains(err.Error(), "cannot follow") {
			t.Errorf("storing entry %d of term %d: got %v, want an ordering error", bad.Index, bad.Term, err)
		}
	}
	s := newStoreWithEntries(t, 10)
	s.cfg.AppliedIndex = func() uint64 { return 5 }
	if err := s.DeleteRange(8, 10); err != nil {
		t.Fatal(err)
	}
	if err := s.StoreLog(&raft.Log{Index: 8, Term: 2}); err != nil {
		t.Errorf("StoreLog after a truncation: %v", err)
	}
	s.MarkSnapshotInstalled()
	if err := s.DeleteRange(1, 8); err != nil {
		t.Fatal(err)
	}
	if err := s.StoreLog(&raft.Log{Index: 100, Term: 3}); err != nil {
		t.Errorf("StoreLog after a snapshot installation: %v", err)
	}
}
