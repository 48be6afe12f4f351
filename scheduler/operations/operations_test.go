package operations

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// runTest runs f in virtual time with the operations service started.
func runTest(t *testing.T, f func(t *testing.T, l *fsmtest.FakeRaftLog)) {
	t.Helper()
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		t.Helper()
		defer startService(l)()
		f(t, l)
	})
}

func startService(l *fsmtest.FakeRaftLog) (stop func()) {
	return l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose}).Lead)
}

func submitCommand(change func(*model.Spec)) *command.Submit {
	s := model.Spec{Type: "work", Priority: job.DefaultPriority, MaxAttempts: 1}
	if change != nil {
		change(&s)
	}
	model.NormalizeSpec(&s)
	return &command.Submit{Spec: s}
}

func submitJobs(l *fsmtest.FakeRaftLog, n int, change func(*model.Spec)) (ids []job.ID) {
	for len(ids) < n {
		commands := make([]command.Command, min(1000, n-len(ids)))
		for i := range commands {
			commands[i] = submitCommand(change)
		}
		for _, r := range l.MustApply(commands...) {
			ids = append(ids, r.Job)
		}
	}
	return ids
}

// createDeadLetters creates n jobs in the dead-letter queue and returns their IDs.
func createDeadLetters(l *fsmtest.FakeRaftLog, n int) []job.ID {
	ids := submitJobs(l, n, nil)
	for part := range slices.Chunk(ids, 1000) {
		commands := make([]command.Command, len(part))
		for i, id := range part {
			commands[i] = &command.Dispatch{Job: id, Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}}
		}
		fence := job.Fence(l.MustApply(commands...)[0].Index)
		for i, id := range part {
			commands[i] = &command.FinishAttempt{Job: id, Fence: fence, Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "exit", Message: "no"}}
		}
		l.MustApply(commands...)
	}
	return ids
}

// startOperation starts operation c, which acts on all jobs that match f. It returns the
// operation's ID.
func startOperation(t *testing.T, l *fsmtest.FakeRaftLog, c command.StartOperation, f model.JobFilter) job.ID {
	t.Helper()
	if err := model.RestrictFilterStates(c.Action, &c.JobChange, &f); err != nil {
		t.Fatal(err)
	}
	c.Filter = f.String()
	return l.MustApply(&c)[0].Job
}

func getOperation(t *testing.T, l *fsmtest.FakeRaftLog, id job.ID) *model.Operation {
	t.Helper()
	o, err := l.Machine.Operation(model.BulkOperationKey("", id))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func waitForOperation(t *testing.T, l *fsmtest.FakeRaftLog, id job.ID) *model.Operation {
	t.Helper()
	for range 10_000 {
		if o := getOperation(t, l, id); o.State != job.OperationRunning {
			return o
		}
		time.Sleep(time.Second)
		synctest.Wait()
	}
	t.Fatalf("operation did not finish: %+v", getOperation(t, l, id))
	return nil
}

func jobCountsByState(l *fsmtest.FakeRaftLog) [10]int64 { return l.Machine.Stats().Jobs }

// TestRetryCoversAllJobs retries more failed jobs than fit in one page or step.
func TestRetryCoversAllJobs(t *testing.T) {
	testenv.SkipIfShort(t)
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		const n = jobSelectionPageSize + 50
		ids := createDeadLetters(l, n)
		submitJobs(l, 7, nil)
		id := startOperation(t, l, command.StartOperation{Action: job.BulkRetry, MatchedJobCount: n}, model.JobFilter{})
		later := createDeadLetters(l, 3) // created after the operation started, so not retried
		o := waitForOperation(t, l, id)
		if o.State != job.OperationCompleted || o.Done != n || o.Skipped != 0 || o.Failed != 0 {
			t.Errorf("operation = %+v, want completed with every job done", o)
		}
		if c := jobCountsByState(l); c[job.Failed] != 3 || c[job.Pending] != n+7 {
			t.Errorf("job counts by state = %v, want 3 failed and the rest pending", c)
		}
		for _, id := range ids {
			if j, err := l.Machine.Job(t.Context(), id); err != nil || j.State != job.Pending || j.Rev != 4 {
				t.Fatalf("job %d = %+v, %v; want pending at revision 4", id, j, err)
			}
		}
		if j, _ := l.Machine.Job(t.Context(), later[0]); j.State != job.Failed {
			t.Errorf("job that failed after the operation started is %s, want failed", j.State)
		}
	})
}

// Each job must be changed exactly once, even if the leader keeps changing and proposals have
// unknown outcomes. Some of those proposals are applied and some are not.
func TestOperationSurvivesLeaderChanges(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		const n = 3000
		ids := submitJobs(l, n, nil)
		id := startOperation(t, l, command.StartOperation{Action: job.BulkSet, JobChange: job.JobChange{Priority: new(9)}, MatchedJobCount: n}, model.JobFilter{})
		var proposals atomic.Int32
		for terms := 0; getOperation(t, l, id).State == job.OperationRunning; terms++ {
			if terms > 1000 {
				t.Fatalf("operation did not finish: %+v", getOperation(t, l, id))
			}
			end := proposals.Load() + 3
			propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
				p := proposals.Add(1)
				if p%3 == 0 {
					return nil, job.ErrOutcomeUnknown // the proposal was not applied
				}
				results, err := l.Propose(ctx, items...)
				if p%3 == 1 {
					return nil, job.ErrOutcomeUnknown // the proposal was applied
				}
				return results, err
			}
			stop := l.StartLeaderService(New(Config{Machine: l.Machine, Propose: propose}).Lead)
			for proposals.Load() < end && getOperation(t, l, id).State == job.OperationRunning {
				time.Sleep(10 * time.Millisecond)
				synctest.Wait()
			}
			stop()
		}
		if o := getOperation(t, l, id); o.State != job.OperationCompleted || o.Done != n || o.Skipped != 0 {
			t.Errorf("operation = %+v, want completed with every job done", o)
		}
		for _, id := range ids {
			if j, err := l.Machine.Job(t.Context(), id); err != nil || j.Priority != 9 || j.Rev != 2 {
				t.Fatalf("job %d has priority %d at revision %d (error %v), want priority 9 at revision 2", id, j.Priority, j.Rev, err)
			}
		}
	})
}

// TestConcurrentlyChangedJob edits jobs after they are selected and before the step is applied.
func TestConcurrentlyChangedJob(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		const n = 500
		ids := submitJobs(l, n, nil)
		id := startOperation(t, l, command.StartOperation{Action: job.BulkCancel, MatchedJobCount: n}, model.JobFilter{States: []job.State{job.Pending}, Queues: []string{"default"}})
		round := 0
		propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			if c, ok := items[0].Command.(*command.AdvanceOperation); ok {
				for i, j := range c.Jobs {
					switch round++; {
					case round%5 == 0 && i < 50: // the job still matches the filter
						l.MustApply(&command.EditJob{Job: j, Change: job.JobChange{Priority: new(round % 10)}})
					case round%7 == 0: // change the job so that it no longer matches the filter
						l.MustApply(&command.EditJob{Job: j, Change: job.JobChange{Queue: "other"}})
					}
				}
			}
			return l.Propose(ctx, items...)
		}
		defer l.StartLeaderService(New(Config{Machine: l.Machine, Propose: propose}).Lead)()
		o := waitForOperation(t, l, id)
		moved, cancelled := 0, 0
		for _, id := range ids {
			switch j, err := l.Machine.Job(t.Context(), id); {
			case err == nil && j.Queue == "other" && j.State == job.Pending:
				moved++
			case err == nil && j.Queue == "default" && j.State == job.Cancelled:
				cancelled++
			default:
				t.Errorf("job %d = %+v, %v; want it either moved and pending, or cancelled", id, j, err)
			}
		}
		if moved == 0 || int64(cancelled) != o.Done || o.State != job.OperationCompleted {
			t.Errorf("%d jobs were moved and %d cancelled, operation = %+v; want a completed operation that counts the cancelled jobs", moved, cancelled, o)
		}
	})
}

func TestCancelOperation(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		const n = 1000
		submitJobs(l, n, nil)
		id := startOperation(t, l, command.StartOperation{Action: job.BulkCancel, MaxJobsPerSecond: 100}, model.JobFilter{})
		time.Sleep(3 * time.Second)
		synctest.Wait()
		l.MustApply(&command.StopOperation{Operation: id})
		time.Sleep(time.Minute)
		synctest.Wait()
		o := getOperation(t, l, id)
		if o.State != job.OperationCancelled || o.Done < 250 || o.Done > 350 || jobCountsByState(l)[job.Cancelled] != o.Done {
			t.Errorf("after 3s at 100 jobs/s, operation = %+v and %d jobs are cancelled; want a cancelled operation with about 300 jobs done", o, jobCountsByState(l)[job.Cancelled])
		}
	})
}

func TestOperationsAlternate(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		submitJobs(l, 20_000, nil)
		submitJobs(l, 10, func(s *model.Spec) { s.Type = "few" })
		slow := startOperation(t, l, command.StartOperation{Action: job.BulkCancel, MaxJobsPerSecond: 10}, model.JobFilter{Types: []string{"work"}})
		quick := startOperation(t, l, command.StartOperation{Action: job.BulkCancel}, model.JobFilter{Types: []string{"few"}})
		if o := waitForOperation(t, l, quick); o.Done != 10 {
			t.Errorf("small operation = %+v, want 10 jobs done", o)
		}
		if o := getOperation(t, l, slow); o.State != job.OperationRunning || o.Done > 1000 {
			t.Errorf("large operation = %+v, want running with at most 1000 jobs done", o)
		}
	})
}

func TestUnknownFilter(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		submitJobs(l, 3, nil)
		id := l.MustApply(&command.StartOperation{Action: job.BulkCancel, Filter: "color=red"})[0].Job
		if o := waitForOperation(t, l, id); o.State != job.OperationFailed || o.Done != 0 || o.Error == "" {
			t.Errorf("operation = %+v, want failed with an error and no jobs done", o)
		}
	})
}

func TestErrorsDoNotBlockOtherOperations(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		submitJobs(l, 300, nil)
		id := startOperation(t, l, command.StartOperation{Action: job.BulkCancel}, model.JobFilter{})
		failures := 0
		propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			if failures++; failures < 5 {
				return nil, errors.New("injected proposal failure")
			}
			return l.Propose(ctx, items...)
		}
		defer l.StartLeaderService(New(Config{Machine: l.Machine, Propose: propose}).Lead)()
		if o := waitForOperation(t, l, id); o.Done != 300 {
			t.Errorf("operation = %+v, want 300 jobs done", o)
		}
	})
}

func TestOldOperationsArePruned(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		old := startOperation(t, l, command.StartOperation{Action: job.BulkCancel}, model.JobFilter{})
		waitForOperation(t, l, old)
		time.Sleep(6 * 24 * time.Hour)
		fresh := startOperation(t, l, command.StartOperation{Action: job.BulkCancel}, model.JobFilter{})
		time.Sleep(2 * 24 * time.Hour)
		synctest.Wait()
		var left []string
		for _, o := range l.Machine.Operations() {
			left = append(left, fmt.Sprint(o.ID))
		}
		if !slices.Equal(left, []string{fresh.String()}) {
			t.Errorf("remaining operations = %v, want only the recent one", left)
		}
	})
}

func TestPermanentErrorFailsTheOperation(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		submitJobs(l, 3, nil)
		l.SetRejectHook(func(items []command.Item) error {
			if _, ok := items[0].Command.(*command.AdvanceOperation); ok {
				return job.Errorf(job.TooLarge, "command_too_large", "too large")
			}
			return nil
		})
		id := startOperation(t, l, command.StartOperation{Action: job.BulkCancel}, model.JobFilter{})
		if o := waitForOperation(t, l, id); o.State != job.OperationFailed || o.Error != "too large" {
			t.Errorf("operation = %+v, want failed with the rejection message", o)
		}
	})
}

func TestPayloadEditWaitsForDiskSpace(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		var low atomic.Bool
		low.Store(true)
		defer l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose, DiskLow: low.Load}).Lead)()
		submitJobs(l, 3, nil)
		submitJobs(l, 2, func(s *model.Spec) { s.Type = "other" })
		edit := startOperation(t, l, command.StartOperation{Action: job.BulkSet, JobChange: job.JobChange{Payload: job.JSON(`1`)}}, model.JobFilter{Types: []string{"work"}})
		cancel := startOperation(t, l, command.StartOperation{Action: job.BulkCancel}, model.JobFilter{Types: []string{"other"}})
		if o := waitForOperation(t, l, cancel); o.Done != 2 {
			t.Errorf("cancel operation = %+v, want 2 jobs done", o)
		}
		time.Sleep(time.Minute)
		if o := getOperation(t, l, edit); o.State != job.OperationRunning || o.Done != 0 {
			t.Errorf("edit while disk space is low = %+v, want running with no jobs done", o)
		}
		low.Store(false)
		if o := waitForOperation(t, l, edit); o.Done != 3 {
			t.Errorf("edit after disk space was freed = %+v, want 3 jobs done", o)
		}
	})
}
