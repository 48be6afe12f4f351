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
)

// runTest runs a test in a bubble, with a service that leads.
func runTest(t *testing.T, f func(t *testing.T, l *fsmtest.Log)) {
	t.Helper()
	fsmtest.RunInBubble(t, func(t *testing.T, l *fsmtest.Log) {
		t.Helper()
		defer lead(l)()
		f(t, l)
	})
}

func lead(l *fsmtest.Log) (stop func()) {
	return l.StartService(New(Config{Machine: l.Machine, Propose: l.Propose}).Lead)
}

func submission(change func(*job.Spec)) *command.Submit {
	s := job.Spec{Type: "work", Priority: job.DefaultPriority, MaxAttempts: 1}
	if change != nil {
		change(&s)
	}
	model.NormalizeSpec(&s)
	return &command.Submit{Spec: s}
}

// submit records n jobs.
func submit(l *fsmtest.Log, n int, change func(*job.Spec)) (ids []job.ID) {
	for len(ids) < n {
		commands := make([]command.Command, min(1000, n-len(ids)))
		for i := range commands {
			commands[i] = submission(change)
		}
		for _, r := range l.MustApply(commands...) {
			ids = append(ids, r.Job)
		}
	}
	return ids
}

// deadLetter makes n dead letters.
func deadLetter(l *fsmtest.Log, n int) []job.ID {
	ids := submit(l, n, nil)
	for part := range slices.Chunk(ids, 1000) {
		commands := make([]command.Command, len(part))
		for i, id := range part {
			commands[i] = &command.Dispatch{Job: id, Assign: command.Assign{Agent: "x", Session: "1", Node: "n1"}}
		}
		fence := job.Fence(l.MustApply(commands...)[0].Index)
		for i, id := range part {
			commands[i] = &command.Finish{Job: id, Fence: fence, Outcome: job.OutcomeFailed, NextState: job.Failed, Error: &job.Failure{Kind: "exit", Message: "no"}}
		}
		l.MustApply(commands...)
	}
	return ids
}

// start begins an operation on all jobs that a filter selects.
func start(t *testing.T, l *fsmtest.Log, c command.StartOperation, f model.Filter) job.ID {
	t.Helper()
	if err := model.RestrictFilter(c.Action, &f); err != nil {
		t.Fatal(err)
	}
	c.Filter = f.String()
	return l.MustApply(&c)[0].Job
}

func get(t *testing.T, l *fsmtest.Log, id job.ID) *job.Operation {
	t.Helper()
	o, err := l.Machine.Operation(job.OperationKey("", id))
	if err != nil {
		t.Fatal(err)
	}
	return o
}

// ended waits for the end of an operation.
func ended(t *testing.T, l *fsmtest.Log, id job.ID) *job.Operation {
	t.Helper()
	for range 10_000 {
		if o := get(t, l, id); o.State != job.OperationRunning {
			return o
		}
		time.Sleep(time.Second)
		synctest.Wait()
	}
	t.Fatalf("it does not end: %+v", get(t, l, id))
	return nil
}

func counts(l *fsmtest.Log) [10]int64 { return l.Machine.Stats().Jobs }

// TestRedriveCoversAllJobs redrives more failures than fit in any page or step.
func TestRedriveCoversAllJobs(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.Log) {
		const n = 10_050
		ids := deadLetter(l, n)
		submit(l, 7, nil)
		id := start(t, l, command.StartOperation{Action: job.BulkRedrive, Total: n}, model.Filter{})
		later := deadLetter(l, 3) // it is not about them
		o := ended(t, l, id)
		if o.State != job.OperationCompleted || o.Done != n || o.Skipped != 0 || o.Failed != 0 {
			t.Errorf("it is %+v", o)
		}
		if c := counts(l); c[job.Failed] != 3 || c[job.Pending] != n+7 {
			t.Errorf("there are %v jobs", c)
		}
		for _, id := range ids {
			if j, err := l.Machine.Job(t.Context(), id); err != nil || j.State != job.Pending || j.Rev != 4 {
				t.Fatalf("job %d is %+v, %v", id, j, err)
			}
		}
		if j, _ := l.Machine.Job(t.Context(), later[0]); j.State != job.Failed {
			t.Errorf("a later dead letter is %s", j.State)
		}
	})
}

// TestLeadersChange ends the leader again and again, and has the outcome of proposals be
// unknown: recorded or not.
func TestLeadersChange(t *testing.T) {
	fsmtest.RunInBubble(t, func(t *testing.T, l *fsmtest.Log) {
		const n = 3000
		ids := submit(l, n, nil)
		id := start(t, l, command.StartOperation{Action: job.BulkSet, Set: job.Change{Priority: new(9)}, Total: n}, model.Filter{})
		var proposals atomic.Int32
		for terms := 0; get(t, l, id).State == job.OperationRunning; terms++ {
			if terms > 1000 {
				t.Fatalf("it does not end: %+v", get(t, l, id))
			}
			end := proposals.Load() + 3
			propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
				p := proposals.Add(1)
				if p%3 == 0 {
					return nil, job.ErrOutcomeUnknown // it was not recorded
				}
				results, err := l.Propose(ctx, items...)
				if p%3 == 1 {
					return nil, job.ErrOutcomeUnknown // it was
				}
				return results, err
			}
			stop := l.StartService(New(Config{Machine: l.Machine, Propose: propose}).Lead)
			for proposals.Load() < end && get(t, l, id).State == job.OperationRunning {
				time.Sleep(10 * time.Millisecond)
				synctest.Wait()
			}
			stop()
		}
		if o := get(t, l, id); o.State != job.OperationCompleted || o.Done != n || o.Skipped != 0 {
			t.Errorf("it is %+v", o)
		}
		for _, id := range ids {
			if j, err := l.Machine.Job(t.Context(), id); err != nil || j.Priority != 9 || j.Rev != 2 {
				t.Fatalf("job %d has priority %d in revision %d, %v", id, j.Priority, j.Rev, err)
			}
		}
	})
}

// TestConcurrentlyChangedJob has somebody else change jobs between each look and its step.
func TestConcurrentlyChangedJob(t *testing.T) {
	fsmtest.RunInBubble(t, func(t *testing.T, l *fsmtest.Log) {
		const n = 500
		ids := submit(l, n, nil)
		id := start(t, l, command.StartOperation{Action: job.BulkCancel, Total: n}, model.Filter{States: []job.State{job.Pending}, Queues: []string{"default"}})
		turn := 0
		propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			if c, ok := items[0].Command.(*command.StepOperation); ok {
				for i, j := range c.Jobs {
					switch turn++; {
					case turn%5 == 0 && i < 50: // it still fits
						l.MustApply(&command.SetJob{Job: j, Set: job.Change{Priority: new(turn % 10)}})
					case turn%7 == 0: // it does not any more
						l.MustApply(&command.SetJob{Job: j, Set: job.Change{Queue: "other"}})
					}
				}
			}
			return l.Propose(ctx, items...)
		}
		defer l.StartService(New(Config{Machine: l.Machine, Propose: propose}).Lead)()
		o := ended(t, l, id)
		moved, cancelled := 0, 0
		for _, id := range ids {
			switch j, err := l.Machine.Job(t.Context(), id); {
			case err == nil && j.Queue == "other" && j.State == job.Pending:
				moved++
			case err == nil && j.Queue == "default" && j.State == job.Cancelled:
				cancelled++
			default:
				t.Errorf("job %d is %+v, %v", id, j, err)
			}
		}
		if moved == 0 || int64(cancelled) != o.Done || o.State != job.OperationCompleted {
			t.Errorf("%d jobs were moved and %d cancelled; it is %+v", moved, cancelled, o)
		}
	})
}

func TestCancelled(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.Log) {
		const n = 1000
		submit(l, n, nil)
		id := start(t, l, command.StartOperation{Action: job.BulkCancel, PerSecond: 100}, model.Filter{})
		time.Sleep(3 * time.Second)
		synctest.Wait()
		l.MustApply(&command.EndOperation{Operation: id})
		time.Sleep(time.Minute)
		synctest.Wait()
		o := get(t, l, id)
		if o.State != job.OperationCancelled || o.Done < 250 || o.Done > 350 || counts(l)[job.Cancelled] != o.Done {
			t.Errorf("after three seconds at 100 a second it is %+v, with %d jobs cancelled", o, counts(l)[job.Cancelled])
		}
	})
}

func TestOperationsAlternate(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.Log) {
		submit(l, 20_000, nil)
		submit(l, 10, func(s *job.Spec) { s.Type = "few" })
		slow := start(t, l, command.StartOperation{Action: job.BulkCancel, PerSecond: 10}, model.Filter{Types: []string{"work"}})
		quick := start(t, l, command.StartOperation{Action: job.BulkCancel}, model.Filter{Types: []string{"few"}})
		if o := ended(t, l, quick); o.Done != 10 {
			t.Errorf("it is %+v", o)
		}
		if o := get(t, l, slow); o.State != job.OperationRunning || o.Done > 1000 {
			t.Errorf("it is %+v", o)
		}
	})
}

func TestUnknownFilter(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.Log) {
		submit(l, 3, nil)
		id := l.MustApply(&command.StartOperation{Action: job.BulkCancel, Filter: "color=red"})[0].Job
		if o := ended(t, l, id); o.State != job.OperationFailed || o.Done != 0 || o.Error == "" {
			t.Errorf("it is %+v", o)
		}
	})
}

func TestErrorsDoNotBlockOtherOperations(t *testing.T) {
	fsmtest.RunInBubble(t, func(t *testing.T, l *fsmtest.Log) {
		submit(l, 300, nil)
		id := start(t, l, command.StartOperation{Action: job.BulkCancel}, model.Filter{})
		failures := 0
		propose := func(ctx context.Context, items ...command.Item) ([]command.Result, error) {
			if failures++; failures < 5 {
				return nil, errors.New("the disk is on fire")
			}
			return l.Propose(ctx, items...)
		}
		defer l.StartService(New(Config{Machine: l.Machine, Propose: propose}).Lead)()
		if o := ended(t, l, id); o.Done != 300 {
			t.Errorf("it is %+v", o)
		}
	})
}

func TestOldOperationsArePruned(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.Log) {
		old := start(t, l, command.StartOperation{Action: job.BulkCancel}, model.Filter{})
		ended(t, l, old)
		time.Sleep(6 * 24 * time.Hour)
		fresh := start(t, l, command.StartOperation{Action: job.BulkCancel}, model.Filter{})
		time.Sleep(2 * 24 * time.Hour)
		synctest.Wait()
		var left []string
		for _, o := range l.Machine.Operations() {
			left = append(left, fmt.Sprint(o.ID))
		}
		if !slices.Equal(left, []string{fresh.String()}) {
			t.Errorf("there are %v", left)
		}
	})
}

func TestPermanentErrorFailsTheOperation(t *testing.T) {
	runTest(t, func(t *testing.T, l *fsmtest.Log) {
		submit(l, 3, nil)
		l.SetRejectHook(func(items []command.Item) error {
			if _, ok := items[0].Command.(*command.StepOperation); ok {
				return job.Errorf(job.TooLarge, "command_too_large", "too large")
			}
			return nil
		})
		id := start(t, l, command.StartOperation{Action: job.BulkCancel}, model.Filter{})
		if o := ended(t, l, id); o.State != job.OperationFailed || o.Error != "too large" {
			t.Errorf("operation = %+v", o)
		}
	})
}

func TestPayloadEditWaitsForDiskSpace(t *testing.T) {
	fsmtest.RunInBubble(t, func(t *testing.T, l *fsmtest.Log) {
		var low atomic.Bool
		low.Store(true)
		defer l.StartService(New(Config{Machine: l.Machine, Propose: l.Propose, DiskLow: low.Load}).Lead)()
		submit(l, 3, nil)
		submit(l, 2, func(s *job.Spec) { s.Type = "other" })
		edit := start(t, l, command.StartOperation{Action: job.BulkSet, Set: job.Change{Payload: job.JSON(`1`)}}, model.Filter{Types: []string{"work"}})
		cancel := start(t, l, command.StartOperation{Action: job.BulkCancel}, model.Filter{Types: []string{"other"}})
		if o := ended(t, l, cancel); o.Done != 2 {
			t.Errorf("cancellation = %+v", o)
		}
		time.Sleep(time.Minute)
		if o := get(t, l, edit); o.State != job.OperationRunning || o.Done != 0 {
			t.Errorf("edit on a low disk = %+v", o)
		}
		low.Store(false)
		if o := ended(t, l, edit); o.Done != 3 {
			t.Errorf("edit after recovery = %+v", o)
		}
	})
}
