package logstore

import (
	"errors"
	"math"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/raft"
)

// stalledBackend blocks the write of entry 4 until outcome has a value. It loses the entry after an error.
type stalledBackend struct {
	Backend
	outcome chan error
}

func (b stalledBackend) StoreLogs(logs []*raft.Log) error {
	if logs[0].Index == 4 {
		if err := <-b.outcome; err != nil {
			return err
		}
	}
	return b.Backend.StoreLogs(logs)
}

// newStoreWithBackgroundWrite returns a store that has entries 1 to 3 on disk and is writing 4 and 5.
func newStoreWithBackgroundWrite(t *testing.T) (s *Store, finish func(error)) {
	t.Helper()
	s = newStoreWithEntries(t, 3)
	outcome := make(chan error)
	s.Backend = stalledBackend{s.Backend, outcome}
	s.cfg.CommitNeedsFollower = func([]*raft.Log) bool { return true }
	s.MarkRaftStarted()
	if err := s.StoreLogs([]*raft.Log{{Index: 4, Term: 1}, {Index: 5, Term: 1}}); err != nil {
		t.Fatal(err)
	}
	return s, func(err error) {
		outcome <- err
		synctest.Wait()
	}
}

func TestReadsIncludeBackgroundWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, finish := newStoreWithBackgroundWrite(t)
		defer finish(nil)
		if got := gaplessRangeText(t, s); got != "1-5" {
			t.Errorf("the log has the entries %s, want 1-5", got)
		}
		if err := s.GetLog(6, new(raft.Log)); !errors.Is(err, raft.ErrLogNotFound) {
			t.Errorf("reading past the end returned %v, want ErrLogNotFound", err)
		}
		if err := errors.Join(s.AwaitWritten(3), s.BackgroundWriteError()); err != nil {
			t.Error(err)
		}
	})
}

func TestWritesWaitForBackgroundWrite(t *testing.T) {
	t.Parallel()
	for name, write := range map[string]func(*Store) error{
		"entries":    func(s *Store) error { return s.StoreLog(&raft.Log{Index: 6, Term: 1}) },
		"term":       func(s *Store) error { return s.SetUint64([]byte("key"), 2) },
		"vote":       func(s *Store) error { return s.Set([]byte("key"), []byte("n2")) },
		"truncation": func(s *Store) error { return s.DeleteRange(4, 5) },
	} {
		for outcome, writeErr := range map[string]error{"succeeds": nil, "fails": syscall.EIO} {
			t.Run(name+" after a write that "+outcome, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s, finish := newStoreWithBackgroundWrite(t)
					var returned atomic.Bool
					go func() {
						if err := write(s); err != nil {
							t.Error(err)
						}
						returned.Store(true)
					}()
					synctest.Wait()
					if returned.Load() {
						t.Error("the write overtook the background write")
					}

					finish(writeErr)
					if want := writeErr == nil; returned.Load() != want {
						t.Errorf("the write returned: %t, want %t", returned.Load(), want)
					}
				})
			})
		}
	}
}

func TestFailedBackgroundWriteStopsNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, finish := newStoreWithBackgroundWrite(t)
		var failure error
		s.cfg.Fail = func(err error) { failure = err }
		finish(syscall.EIO)
		for name, err := range map[string]error{
			"Fail":                 failure,
			"AwaitWritten":         s.AwaitWritten(4),
			"AwaitWritten, beyond": s.AwaitWritten(math.MaxUint64),
			"BackgroundWriteError": s.BackgroundWriteError(),
		} {
			if !errors.Is(err, syscall.EIO) {
				t.Errorf("%s: got %v, want the disk's error", name, err)
			}
		}
	})
}
