package fsm

import (
	"context"
	"errors"
	"math"
	"path/filepath"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

// TestConcurrentReaders asks everything that can be asked, from many goroutines, while the
// machine applies, flushes, marks, copies, and installs a snapshot. The race
// detector and the answers are the judges.
func TestConcurrentReaders(t *testing.T) {
	t.Parallel()
	reference := newHarness(t, Config{})
	work := func(b *harness, n int) {
		for range n {
			id := b.mustApply(submitCommand(nil)).Job
			b.dispatch(id)
			b.finish(id, job.OutcomeCompleted, job.Completed, nil)
		}
	}
	work(reference, 100)
	reference.markSnapshot(reference.index)
	snapshot := reference.copyDatabase()

	b := newHarness(t, Config{MinFlushInterval: 1, MaxCachedJobs: 64, MaxDirtyJobs: 20})
	b.replay(reference.log[:30])
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	runQuery := func(queryFn func() error) {
		wg.Go(func() {
			for ctx.Err() == nil {
				if err := queryFn(); err != nil && ctx.Err() == nil && !errors.Is(err, job.ErrJobNotFound) {
					t.Error(err)
					return
				}
			}
		})
	}
	last := job.ID(0)
	runQuery(func() error {
		last = last%150 + 1
		j, err := b.m.Job(ctx, last)
		if err == nil && j.ID != last {
			return errors.New("another job")
		}
		return err
	})
	runQuery(func() error {
		jobs, _, err := b.m.Query().Jobs(ctx, model.Filter{States: []job.State{job.Pending, job.Completed}}, 0, 20)
		for i := 1; i < len(jobs); i++ {
			if jobs[i].ID >= jobs[i-1].ID {
				return errors.New("not in order")
			}
		}
		return err
	})
	runQuery(func() error {
		_, err := b.m.Query().ReadyJobs(ctx, query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyPos{}, 20)
		return err
	})
	runQuery(func() error {
		_, err := b.m.reader.ActiveJobs(ctx, 0, 20)
		return err
	})
	runQuery(func() error {
		index, _ := b.m.AppliedPosition()
		if err := b.m.Flush(ctx); err != nil {
			return err
		}
		if s := b.m.Stats(); s.FlushedIndex < index || s.AppliedIndex < s.FlushedIndex {
			return errors.New("indexes out of order")
		}
		b.m.Queues()
		b.m.Agents()
		b.m.SyncedIndex()
		b.m.LatestSnapshotMarker()
		b.m.FeedTrimIndex(math.MaxUint64)
		return b.m.WaitApplied(ctx, index)
	})
	feed := b.m.Feed().Subscribe(job.EventID{})
	seen := job.EventID{}
	runQuery(func() error {
		events, err := feed.Next(ctx)
		for _, e := range events {
			// Every entry of this log has one event.
			if e.ID.Index != seen.Index+1 || e.ID.N != 0 {
				return errors.New("gap or repeat at " + e.ID.String())
			}
			seen = e.ID
		}
		return err
	})
	b.replay(reference.log[30:60])
	if _, err := b.m.InstallSnapshot(t.Context(), snapshot, SnapshotMarker{}); err != nil {
		t.Fatal(err)
	}
	b.index = reference.index
	b.now = reference.now
	for range 3 {
		work(b, 30)
		b.markSnapshot(b.index)
		if _, err := b.m.CopyDatabaseTo(t.Context(), filepath.Join(t.TempDir(), "copy")); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	wg.Wait()
}

// TestClusterIDDuringInit asks for the id while Init is applied: the race detector
// is the judge. Whoever sees that entry applied sees the id.
func TestClusterIDDuringInit(t *testing.T) {
	t.Parallel()
	b := newHarness(t, Config{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for b.m.ClusterID() == "" && t.Context().Err() == nil {
		}
	})
	b.mustApply(&command.Init{ClusterID: "c1"})
	wg.Wait()
	if id := b.m.ClusterID(); id != "c1" {
		t.Errorf("the id is %q", id)
	}
}
