package retention

import (
	"bytes"
	"context"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// startChildRuns starts one child run for each parent, or a root run if the parent is 0.
func startChildRuns(l *fsmtest.FakeRaftLog, parents ...job.ID) (ids []job.ID) {
	var starts []command.Command
	for _, parent := range parents {
		spec := model.RunSpec{Workflow: "w", Version: 1, Depth: 1}
		if parent != 0 {
			spec.Parent = &job.StepRef{Run: parent, Step: "a"}
		}
		starts = append(starts, &command.StartRun{Spec: spec})
	}
	for _, r := range l.MustApply(starts...) {
		ids = append(ids, r.Job)
	}
	return ids
}

func completeRuns(l *fsmtest.FakeRaftLog, ids ...job.ID) {
	var ends []command.Command
	for _, id := range ids {
		head := model.RunStatus{State: job.RunCompleted, FinishedAt: job.TimeOf(time.Now())}
		ends = append(ends, &command.AdvanceRun{Run: id, Transition: model.RunTransition{Status: head, RunEnded: true}})
	}
	l.MustApply(ends...)
}

func wantStoredRuns(t *testing.T, l *fsmtest.FakeRaftLog, want int) {
	t.Helper()
	if err := l.Machine.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	if list, err := l.Machine.Query().AllRuns(t.Context(), 0, want+100); err != nil || len(list) != want {
		t.Fatalf("%d runs are stored, want %d; error: %v", len(list), want, err)
	}
}

func TestDeletingRunDeletesDescendants(t *testing.T) {
	for _, mode := range []string{"while leading", "interrupted and restored"} {
		t.Run(mode, func(t *testing.T) {
			fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
				lead := New(Config{Machine: l.Machine, Propose: l.Propose, SchedulerFeedIndex: func() uint64 { return 0 }}).Lead
				stop := l.StartLeaderService(lead)
				defer func() { stop() }()
				l.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
				roots := startChildRuns(l, 0, 0)
				completeRuns(l, append(startChildRuns(l, roots[1]), roots...)...)
				parents := make([]job.ID, 300)
				for i := range parents {
					parents[i] = roots[0]
				}
				rounds := testenv.NormalOrLong(2, 350)
				for range rounds {
					children := startChildRuns(l, parents...)
					grandchildren := startChildRuns(l, children...)
					completeRuns(l, append(grandchildren, children...)...)
				}
				l.MustApply(&command.DeleteRuns{Runs: roots[:1]})
				if mode != "while leading" {
					advanceClock(pauseBetweenSweepPages + time.Millisecond)
					stop()
					l.Restore(l.Backup())
					stop = l.StartLeaderService(lead)
				}
				advanceClock(time.Duration(rounds) * time.Second)
				wantStoredRuns(t, l, 2)
			})
		})
	}
}

func TestOpenOrphanIsDeletedAfterItEnds(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		l.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		root := startChildRuns(l, 0)
		child := startChildRuns(l, root...)
		completeRuns(l, root...)
		l.MustApply(&command.DeleteRuns{Runs: root})
		advanceClock(3 * time.Minute)
		wantStoredRuns(t, l, 1)
		completeRuns(l, child...)
		advanceClock(2 * time.Minute)
		wantStoredRuns(t, l, 0)
	})
}

func TestLargeOrphansAreDeletedInSeveralEntries(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		l.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		root := startChildRuns(l, 0)
		input := job.JSON(`"` + string(bytes.Repeat([]byte("x"), maxDeletedRunBytesPerEntry/16)) + `"`)
		for range 20 {
			spec := model.RunSpec{Workflow: "w", Version: 1, Depth: 1, Input: input, Parent: &job.StepRef{Run: root[0], Step: "a"}}
			completeRuns(l, l.MustApply(&command.StartRun{Spec: spec})[0].Job)
		}
		completeRuns(l, root...)
		l.MustApply(&command.DeleteRuns{Runs: root})
		wantStoredRuns(t, l, 20)
		entries := 0
		s := New(Config{Machine: l.Machine, Propose: func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			entries++
			return l.Propose(ctx, items...)
		}})
		if deleted, err := s.deleteOrphanRuns(t.Context()); err != nil || deleted != 20 || entries != 2 {
			t.Errorf("deleted %d runs in %d entries, want 20 in 2; error: %v", deleted, entries, err)
		}
		wantStoredRuns(t, l, 0)
		if ids, err := l.Machine.Query().DeletedParentRunIDs(t.Context(), 0, 1); err != nil || len(ids) > 0 {
			t.Errorf("deleted parents = %v, %v; want none", ids, err)
		}
	})
}

func TestLargeRunsAreSweptInSmallPages(t *testing.T) {
	testenv.SkipIfShort(t)
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		l.MustApply(&command.SetWorkflow{Name: "w", Source: []byte("steps: []")})
		const n = 20
		input := job.JSON(`"` + string(bytes.Repeat([]byte("x"), (8<<20)/16)) + `"`)
		var ids []job.ID
		for range n {
			spec := model.RunSpec{Workflow: "w", Version: 1, Depth: 1, Input: input, ConcurrencyKey: "k", Retention: job.Second}
			ids = append(ids, l.MustApply(&command.StartRun{Spec: spec})[0].Job)
		}
		pending, err := l.Machine.Query().RunsAwaitingConcurrencyKey(t.Context())
		if err != nil || len(pending) != n || pending[0].ConcurrencyKey != "k" || pending[0].Msgsize() > 1<<10 {
			t.Fatalf("want %d pending runs as summaries without their input, got %d runs; error: %v", n, len(pending), err)
		}
		completeRuns(l, ids[16:]...) // leave the first page of 16 runs unfinished, so that the sweep must read past it
		advanceClock(10 * time.Minute)
		for i, id := range ids {
			if _, err := l.Machine.WorkflowRun(t.Context(), id); (err == nil) != (i < 16) {
				t.Errorf("looking up run %d: error = %v, want only the completed runs deleted", id, err)
			}
		}
	})
}
