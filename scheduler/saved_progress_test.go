package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/prometheus/client_golang/prometheus"
)

// suspendFor ends an attempt as a handler does when it sleeps.
func (f *fakeAgent) suspendFor(d *wire.Dispatch, sleep job.Duration) {
	f.harness.t.Helper()
	f.harness.mustApply(&command.StartWait{Job: d.Job, Fence: d.Fence, Name: "nap", Wait: command.Wait{Timeout: sleep}})
	f.releaseAttempt(d.Job)
	f.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: job.OutcomeSuspended.String(), Waits: []string{"nap"}}})
	f.harness.wantJobState(d.Job, job.Scheduled)
}

func TestHalfFinishedJobWakesAtFullLimit(t *testing.T) {
	t.Parallel()
	tests := []struct {
		policy job.WhenFull
		want   job.State
	}{
		{job.QueueWhenFull, job.Pending},
		{job.DropWhenFull, job.Pending},
		{job.KeepNewest, job.Pending},
		{job.CancelOldest, job.Cancelled}, // this policy also cancels running jobs
	}
	for _, tt := range tests {
		for _, progress := range []string{"sleep", "checkpoint and leader change"} {
			t.Run(tt.policy.String()+"/"+progress, func(t *testing.T) {
				runWithHarness(t, Config{}, func(h *harness) {
					spec := concurrencyLimitedSpec("k", 1)
					spec.Concurrency[0].WhenFull = tt.policy
					a := h.connectAgent("a", 10)
					old := h.submitJob(spec)
					if d := a.acceptOnlyDispatch(); progress == "sleep" {
						a.suspendFor(d, job.Second)
					} else {
						a.releaseAttempt(old)
						h.mustApply(&command.SaveCheckpoint{Job: old, Fence: d.Fence, Seq: 1, Data: []byte("1")},
							&command.FinishAttempt{Job: old, Fence: d.Fence, Outcome: job.OutcomeFailed, NextState: job.Scheduled, RunAt: job.TimeOf(time.Now()).Add(job.Second)})
					}
					h.submitJob(spec)
					newer := a.acceptOnlyDispatch() // the old job holds no units
					h.advanceClock(2 * time.Second)
					if progress != "sleep" {
						h.restartTerm()
						a.announceSession()
					}
					h.wantJobState(old, tt.want)
					if tt.want == job.Cancelled {
						return
					}
					if tt.policy != job.QueueWhenFull { // the policy still applies to jobs that have not started
						unstarted := h.submitJob(spec)
						h.submitJob(spec)
						h.wantJobState(unstarted, job.Cancelled)
					}
					a.completeAttempt(newer)
					for h.getJob(old).State == job.Pending || h.getJob(old).State.Active() { // keep_newest has another job waiting
						a.completeAttempt(a.acceptOnlyDispatch())
					}
					h.wantJobState(old, job.Completed)
				})
			})
		}
	}
}

func TestWakingCountsTowardRateLimitAtVersion2(t *testing.T) {
	t.Parallel()
	for _, policy := range []job.WhenFull{job.QueueWhenFull, job.DropWhenFull} {
		t.Run(policy.String(), func(t *testing.T) {
			runAtVersion1(t, func(h *harness) {
				h.mustApply(&command.Migrate{ToVersion: 2})
				a := h.connectAgent("a", 10)
				a.sendHeartbeat()
				id := h.submitJob(model.Spec{Rate: []job.Rate{{Key: "k", N: 1, Per: 5 * job.Second, WhenFull: policy}}})
				a.suspendFor(a.acceptOnlyDispatch(), job.Second)
				h.advanceClock(4 * time.Second)
				h.wantJobState(id, job.Pending)
				h.advanceClock(2 * time.Second)
				a.acceptOnlyDispatch()
			})
		})
	}
}

func TestSuspensionUsesNoTimeoutOrAttempt(t *testing.T) {
	t.Parallel()
	reg := prometheus.NewRegistry()
	runWithHarness(t, Config{Registerer: reg}, func(h *harness) {
		h.setSetting("max_snoozes", 0)
		a := h.connectAgent("a", 1)
		id := h.submitJob(model.Spec{MaxAttempts: 1, Timeout: job.Second, Placement: "sticky k"})
		a.suspendFor(a.acceptOnlyDispatch(), 5*job.Second)
		h.connectAgent("less-loaded", 100)
		h.advanceClock(5100 * time.Millisecond)
		a.completeAttempt(a.acceptOnlyDispatch()) // the job returns to the holder of its sticky key
		h.wantJobState(id, job.Completed)
		scrapeMetrics(h.t, reg).assertValues(h.t, metricValues{"attempts_total suspended": 1, "dispatches_total": 2, "retries_total": 0})
	})
}
