package batches

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/fsmtest"
	"github.com/orrery-io/orrery/internal/model"
)

func submitCommand(batch job.ID) *command.Submit {
	s := model.Spec{Type: "work", Priority: job.DefaultPriority, Batch: batch}
	model.NormalizeSpec(&s)
	return &command.Submit{Spec: s}
}

func createBatchWithJobs(l *fsmtest.FakeRaftLog, n int, parent job.ID) command.Result {
	c := &command.CreateBatch{KeepOpen: n == 0, Spec: model.BatchSpec{Parent: parent}}
	for range n {
		c.Jobs = append(c.Jobs, *submitCommand(0))
	}
	return l.MustApply(c)[0]
}

func getBatch(t *testing.T, l *fsmtest.FakeRaftLog, id job.ID) *model.Batch {
	t.Helper()
	b, err := l.Machine.Batch(t.Context(), id)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func startService(l *fsmtest.FakeRaftLog) (stop func()) {
	return l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose}).Lead)
}

func TestCancel(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		defer startService(l)()
		const n = 2*cancelPageSize + 10
		r := createBatchWithJobs(l, n, 0)
		other := createBatchWithJobs(l, 1, 0)
		fence := job.Fence(l.MustApply(&command.Dispatch{Job: r.Jobs[5], Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}})[0].Index)
		l.MustApply(&command.CancelBatch{Batch: r.Job, Reason: "wrong file"})
		synctest.Wait()
		b := getBatch(t, l, r.Job)
		if b.State != job.BatchCancelling || b.Jobs[job.Cancelled] != n-1 || b.Jobs[job.Dispatched] != 1 {
			t.Fatalf("batch is %s with job counts %v, want cancelling with one dispatched job and the rest cancelled", b.State, b.Jobs)
		}
		j, err := l.Machine.Job(t.Context(), r.Jobs[5])
		if err != nil || !j.CancelRequested || j.CancelReason != "wrong file" {
			t.Errorf("dispatched job = %+v, %v; want a cancel request with the batch's reason", j, err)
		}
		l.MustApply(&command.FinishAttempt{Job: j.ID, Fence: fence, Outcome: job.OutcomeCancelled, NextState: job.Cancelled})
		if b := getBatch(t, l, r.Job); b.State != job.BatchCancelled {
			t.Errorf("batch is %s, want cancelled", b.State)
		}
		if b := getBatch(t, l, other.Job); b.State != job.BatchRunning {
			t.Errorf("unrelated batch is %s, want running", b.State)
		}
	})
}

// Cancelling a batch also cancels its nested batches, but not their callbacks.
func TestCancel_nested(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		defer startService(l)()
		outer := createBatchWithJobs(l, 0, 0).Job
		clean := &model.Template{Spec: model.Spec{Type: "clean", Priority: job.DefaultPriority}}
		model.NormalizeSpec(&clean.Spec)
		c := &command.CreateBatch{Spec: model.BatchSpec{Parent: outer, OnComplete: clean}, Jobs: []command.Submit{*submitCommand(0), *submitCommand(0)}}
		inner := l.MustApply(c)[0].Job
		l.MustApply(&command.CancelBatch{Batch: outer})
		time.Sleep(time.Minute)
		synctest.Wait()
		b := getBatch(t, l, inner)
		if b.State != job.BatchCancelled {
			t.Fatalf("inner batch is %s with job counts %v, want cancelled", b.State, b.Jobs)
		}
		j, err := l.Machine.Job(t.Context(), b.Callbacks.Complete)
		if err != nil || j.State != job.Pending || j.Batch != outer {
			t.Errorf("callback of the inner batch = %+v, %v; want a pending job in the outer batch", j, err)
		}
		if b := getBatch(t, l, outer); b.State != job.BatchCancelling {
			t.Errorf("outer batch is %s, want cancelling until the callback finishes", b.State)
		}
	})
}

// If a cancelled job is retried while its batch is still being cancelled, the next scan cancels the
// job again.
func TestCancelFindsRetriedJobs(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		defer startService(l)()
		r := createBatchWithJobs(l, 2, 0)
		l.MustApply(&command.Dispatch{Job: r.Jobs[0], Assign: command.Assignment{Agent: "x", Session: "1", Node: "n1"}})
		l.MustApply(&command.CancelBatch{Batch: r.Job})
		synctest.Wait()
		l.MustApply(&command.Retry{Job: r.Jobs[1]})
		if b := getBatch(t, l, r.Job); b.Jobs[job.Pending] != 1 {
			t.Fatalf("job counts after the retry = %v, want 1 pending", b.Jobs)
		}
		time.Sleep(rescanInterval + time.Second)
		synctest.Wait()
		if b := getBatch(t, l, r.Job); b.Jobs[job.Cancelled] != 1 {
			t.Errorf("job counts after the next scan = %v, want 1 cancelled", b.Jobs)
		}
	})
}

// If a proposal fails partway through a cancellation, the next leader cancels the remaining jobs.
func TestCancelResumesLater(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		r := createBatchWithJobs(l, cancelPageSize+1, 0)
		l.MustApply(&command.CancelBatch{Batch: r.Job})
		fails := errors.New("injected proposal failure")
		l.SetRejectHook(func(items []command.Item) error {
			if len(items) < cancelPageSize {
				return fails
			}
			return nil
		})
		stop := startService(l)
		synctest.Wait()
		if b := getBatch(t, l, r.Job); b.Jobs[job.Cancelled] != cancelPageSize {
			t.Errorf("job counts = %v, want one page of jobs cancelled", b.Jobs)
		}
		stop()
		l.SetRejectHook(nil)
		defer startService(l)()
		synctest.Wait()
		if b := getBatch(t, l, r.Job); b.State != job.BatchCancelled {
			t.Errorf("batch is %s with job counts %v, want cancelled", b.State, b.Jobs)
		}
	})
}

// Trimming the event feed must not make Lead return an error, because that would restart all leader
// services. The test harness fails the test if Lead returns an error.
func TestCancelSurvivesFeedTrim(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		first, second := createBatchWithJobs(l, 1, 0), createBatchWithJobs(l, 1, 0)
		defer startService(l)()
		synctest.Wait()
		l.SetRejectHook(func(items []command.Item) error {
			if _, ok := items[0].Command.(*command.Cancel); ok {
				return job.Errorf(job.Overloaded, "busy", "not now")
			}
			return nil
		})
		l.MustApply(&command.CancelBatch{Batch: first.Job})
		synctest.Wait()
		l.MustApply(&command.TrimFeed{ThroughIndex: l.MustApply(&command.CancelBatch{Batch: second.Job})[0].Index})
		l.SetRejectHook(nil)
		time.Sleep(2 * rescanInterval)
		if b := getBatch(t, l, second.Job); b.State != job.BatchCancelled {
			t.Errorf("second batch is %s, want cancelled", b.State)
		}
	})
}

func TestCancelWaitsWhileTheDiskIsFull(t *testing.T) {
	fsmtest.RunInVirtualTime(t, func(t *testing.T, l *fsmtest.FakeRaftLog) {
		freedAt := time.Now().Add(5 * time.Second) // before the next scan
		diskFull := func() bool { return time.Now().Before(freedAt) }
		defer l.StartLeaderService(New(Config{Machine: l.Machine, Propose: l.Propose, DiskFull: diskFull}).Lead)()
		id := createBatchWithJobs(l, 2, 0).Job
		l.MustApply(&command.CancelBatch{Batch: id})
		for _, want := range []job.BatchState{job.BatchCancelling, job.BatchCancelled} {
			time.Sleep(3 * time.Second)
			if b := getBatch(t, l, id); b.State != want {
				t.Errorf("batch is %s, want %s", b.State, want)
			}
		}
	})
}
