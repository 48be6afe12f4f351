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

// TestConcurrentReaders runs queries from many goroutines while the machine applies entries,
// flushes, and creates and installs snapshots. It checks the query results, and relies on the race
// detector to find unsynchronized access.
func TestConcurrentReaders(t *testing.T) {
	t.Parallel()
	reference := newHarness(t, Config{})
	work := func(h *harness, n int) {
		for range n {
			id := h.mustApply(submitCommand(nil)).Job
			h.dispatch(id)
			h.finishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
		}
	}
	work(reference, 100)
	reference.markSnapshot(reference.lastIndex)
	snapshot := reference.copyDatabase()

	h := newHarness(t, Config{FlushInterval: 1, MaxCachedJobs: 64, MaxDirtyJobs: 20})
	h.replay(reference.appliedEntries[:30])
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
		j, err := h.machine.Job(ctx, last)
		if err == nil && j.ID != last {
			return errors.New("got a job with the wrong ID")
		}
		return err
	})
	runQuery(func() error {
		jobs, _, err := h.machine.Query().ListJobsWithoutTimeout(ctx, model.JobFilter{States: []job.State{job.Pending, job.Completed}}, 0, 20)
		for i := 1; i < len(jobs); i++ {
			if jobs[i].ID >= jobs[i-1].ID {
				return errors.New("jobs are not in descending ID order")
			}
		}
		return err
	})
	runQuery(func() error {
		_, err := h.machine.Query().ReadyJobs(ctx, query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyCursor{}, 20)
		return err
	})
	runQuery(func() error {
		_, err := h.activeJobs(ctx)
		return err
	})
	runQuery(func() error {
		index, _ := h.machine.AppliedPosition()
		if err := h.machine.Flush(ctx); err != nil {
			return err
		}
		if s := h.machine.Stats(); s.FlushedIndex < index || s.AppliedIndex < s.FlushedIndex {
			return errors.New("the flushed index is stale or ahead of the applied index")
		}
		h.machine.Queues()
		h.machine.Agents()
		h.machine.SyncedIndex()
		h.machine.LatestSnapshotMarker()
		h.machine.FeedTrimIndex(math.MaxUint64)
		return h.machine.WaitApplied(ctx, index)
	})
	feed := h.machine.Feed().Subscribe(job.EventID{})
	seen := job.EventID{}
	runQuery(func() error {
		events, err := feed.Next(ctx)
		for _, e := range events {
			// Every entry in this log has exactly one event.
			if e.ID.Index != seen.Index+1 || e.ID.N != 0 {
				return errors.New("gap or duplicate at " + e.ID.String())
			}
			seen = e.ID
		}
		return err
	})
	h.replay(reference.appliedEntries[30:60])
	if _, err := h.machine.InstallSnapshot(t.Context(), snapshot, SnapshotMarker{}); err != nil {
		t.Fatal(err)
	}
	h.lastIndex = reference.lastIndex
	h.now = reference.now
	for range 3 {
		work(h, 30)
		h.markSnapshot(h.lastIndex)
		if _, err := h.machine.CopyDatabaseTo(t.Context(), filepath.Join(t.TempDir(), "copy")); err != nil {
			t.Fatal(err)
		}
	}
	cancel()
	wg.Wait()
}

// TestClusterIDDuringInit reads the cluster ID while Init is being applied, so that the race
// detector can check the access. The ID must be visible as soon as the entry has been applied.
func TestClusterIDDuringInit(t *testing.T) {
	t.Parallel()
	h := newHarness(t, Config{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for h.machine.ClusterID() == "" && t.Context().Err() == nil {
		}
	})
	h.mustApply(&command.InitCluster{ClusterID: "c1"})
	wg.Wait()
	if id := h.machine.ClusterID(); id != "c1" {
		t.Errorf("got cluster ID %q, want \"c1\"", id)
	}
}
