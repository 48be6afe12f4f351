package fsm_test

import (
	"context"
	"errors"
	"math"
	"path/filepath"
	"sync"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
)

// TestConcurrentReaders runs queries from many goroutines while the machine applies entries,
// flushes, and creates and installs snapshots. It checks the query results, and relies on the race
// detector to find unsynchronized access.
func TestConcurrentReaders(t *testing.T) {
	t.Parallel()
	reference := machinetest.New(t, fsm.Config{})
	work := func(h *machinetest.Harness, n int) {
		for range n {
			id := h.MustApply(machinetest.SubmitCommand(nil)).Job
			h.Dispatch(id)
			h.FinishAttempt(id, job.OutcomeCompleted, job.Completed, nil)
		}
	}
	work(reference, 100)
	markSnapshot(reference, reference.LastIndex)
	snapshot := copyDatabase(reference)

	h := machinetest.New(t, fsm.Config{FlushInterval: 1, MaxCachedJobs: 64, MaxDirtyJobs: 20})
	h.Replay(reference.AppliedEntries[:30])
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
		j, err := h.Machine.Job(ctx, last)
		if err == nil && j.ID != last {
			return errors.New("got a job with the wrong ID")
		}
		return err
	})
	runQuery(func() error {
		jobs, _, err := h.Machine.Query().ListJobsWithoutTimeout(ctx, model.JobFilter{States: []job.State{job.Pending, job.Completed}}, 0, 20)
		for i := 1; i < len(jobs); i++ {
			if jobs[i].ID >= jobs[i-1].ID {
				return errors.New("jobs are not in descending ID order")
			}
		}
		return err
	})
	runQuery(func() error {
		_, err := h.Machine.Query().ReadyJobs(ctx, query.ReadyGroup{Queue: "default", Type: "email.send"}, query.ReadyCursor{}, 20)
		return err
	})
	runQuery(func() error {
		_, err := h.ActiveJobs(ctx)
		return err
	})
	runQuery(func() error {
		index, _ := h.Machine.AppliedPosition()
		if err := h.Machine.Flush(ctx); err != nil {
			return err
		}
		if s := h.Machine.Stats(); s.FlushedIndex < index || s.AppliedIndex < s.FlushedIndex {
			return errors.New("the flushed index is stale or ahead of the applied index")
		}
		h.Machine.Queues()
		h.Machine.Agents()
		h.Machine.SyncedIndex()
		h.Machine.LatestSnapshotMarker()
		h.Machine.FeedTrimIndex(math.MaxUint64)
		return h.Machine.WaitApplied(ctx, index)
	})
	feed := h.Machine.Feed().Subscribe(job.EventID{})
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
	h.Replay(reference.AppliedEntries[30:60])
	if _, err := h.Machine.InstallSnapshot(t.Context(), snapshot, fsm.SnapshotMarker{}); err != nil {
		t.Fatal(err)
	}
	h.LastIndex = reference.LastIndex
	h.Now = reference.Now
	for range 3 {
		work(h, 30)
		markSnapshot(h, h.LastIndex)
		if _, err := h.Machine.CopyDatabaseTo(t.Context(), filepath.Join(t.TempDir(), "copy")); err != nil {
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
	h := machinetest.New(t, fsm.Config{})
	var wg sync.WaitGroup
	wg.Go(func() {
		for h.Machine.ClusterID() == "" && t.Context().Err() == nil {
		}
	})
	h.MustApply(&command.InitCluster{ClusterID: "c1"})
	wg.Wait()
	if id := h.Machine.ClusterID(); id != "c1" {
		t.Errorf("got cluster ID %q, want \"c1\"", id)
	}
}
