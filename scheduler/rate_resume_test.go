package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func hourlySpec(whenFull job.WhenFull) model.Spec {
	return model.Spec{MaxAttempts: 5, Rate: []job.Rate{{Key: "k", N: 1, Per: job.Hour, WhenFull: whenFull}}}
}

// wantOnlyReason checks that a job is pending for one reason.
func (h *harness) wantOnlyReason(id job.ID, want api.ReasonKind) {
	h.t.Helper()
	h.wantJobState(id, job.Pending)
	if reasons, err := h.scheduler.Explain(h.t.Context(), id); err != nil || len(reasons) != 1 || reasons[0].Kind != want {
		h.t.Errorf("Explain(%d) = %+v, %v; want one reason of kind %v", id, reasons, err, want)
	}
}

func TestResumedJobDoesNotPayItsRate(t *testing.T) {
	t.Parallel()
	for key, spec := range map[string]model.Spec{
		"k":             hourlySpec(job.QueueWhenFull),
		"tenant":        {FairnessKey: "tenant"},
		"queue:default": {},
	} {
		for _, event := range []string{"nothing", "failover", "rejected dispatch"} {
			t.Run(key+"/"+event, func(t *testing.T) {
				runWithHarness(t, Config{}, func(h *harness) {
					h.mustApply(&command.SetLimit{Limit: model.Limit{Key: key, Rate: &job.RateLimit{N: 1, Per: job.Hour}}})
					a := h.connectAgent("a", 5)
					a.sendHeartbeat()
					resumed := h.submitJob(spec)
					a.suspendFor(a.acceptOnlyDispatch(), job.Minute)
					waiting := h.submitJob(spec)

					if event == "failover" {
						h.restartTerm()
						a.announceSession()
					}
					h.advanceClock(time.Minute + 100*time.Millisecond)
					if event == "rejected dispatch" {
						a.rejectAsLate(a.acceptOnlyDispatch())
						h.advanceClock(minRejectBackoff + 100*time.Millisecond)
					}
					a.completeAttempt(a.acceptOnlyDispatch())
					h.wantJobState(resumed, job.Completed)

					// The resumed job has neither used nor returned any of the rate.
					h.advanceClock(58 * time.Minute)
					h.wantOnlyReason(waiting, api.ReasonRateLimited)
					h.advanceClock(time.Minute)
					h.wantJobState(waiting, job.Dispatched)
				})
			})
		}
	}
}

func TestPausedKeyStopsResumedJob(t *testing.T) {
	t.Parallel()
	for name, spec := range map[string]model.Spec{"rate": hourlySpec(job.QueueWhenFull), "tenant": {FairnessKey: "k"}} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				a := h.connectAgent("a", 5)
				a.sendHeartbeat()
				id := h.submitJob(spec)
				a.suspendFor(a.acceptOnlyDispatch(), job.Second)
				h.mustApply(&command.PauseLimit{Key: "k", Paused: true})
				h.advanceClock(2 * time.Second)
				h.wantOnlyReason(id, api.ReasonKeyPaused)

				h.restartTerm()
				a.announceSession()
				h.wantOnlyReason(id, api.ReasonKeyPaused)
				h.mustApply(&command.PauseLimit{Key: "k"})
				h.wantJobState(id, job.Dispatched)
			})
		})
	}
}

func TestNewStartOfResumedJobPaysItsRate(t *testing.T) {
	t.Parallel()
	endWith := func(a *fakeAgent, d *wire.Dispatch, outcome job.Outcome, waits ...string) {
		a.releaseAttempt(d.Job)
		a.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: outcome.String(), Waits: waits}})
	}
	for name, restart := range map[string]func(h *harness, a *fakeAgent, d *wire.Dispatch){
		"retry":  func(_ *harness, a *fakeAgent, d *wire.Dispatch) { endWith(a, d, job.OutcomeFailed) },
		"snooze": func(_ *harness, a *fakeAgent, d *wire.Dispatch) { a.sendSnoozeResult(d, job.Second) },
		"continue as new": func(h *harness, a *fakeAgent, d *wire.Dispatch) {
			h.mustApply(&command.ContinueJob{Job: d.Job, Fence: d.Fence})
			endWith(a, d, job.OutcomeReplay)
		},
		"backoff of a step": func(h *harness, a *fakeAgent, d *wire.Dispatch) {
			h.mustApply(&command.SaveStep{
				Job:     d.Job,
				Fence:   d.Fence,
				Name:    "call",
				Attempt: 1,
				Error:   &job.Failure{Kind: "error", Message: "unavailable"},
				RetryAt: job.TimeOf(time.Now()).Add(job.Minute),
			})
			endWith(a, d, job.OutcomeSuspended, "call")
		},
		"manual retry after a cancellation": func(h *harness, a *fakeAgent, d *wire.Dispatch) {
			h.mustApply(&command.StartWait{Job: d.Job, Fence: d.Fence, Name: "approval", Wait: command.Wait{Signal: "go"}})
			endWith(a, d, job.OutcomeSuspended, "approval")
			h.mustApply(&command.Cancel{Job: d.Job}, &command.Retry{Job: d.Job})
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(h *harness) {
				a := h.connectAgent("a", 5)
				a.sendHeartbeat()
				id := h.submitJob(hourlySpec(job.DropWhenFull)) // a job that has started is never dropped
				a.suspendFor(a.acceptOnlyDispatch(), job.Second)
				h.advanceClock(1100 * time.Millisecond)

				restart(h, a, a.acceptOnlyDispatch())
				h.advanceClock(59 * time.Minute)
				h.wantOnlyReason(id, api.ReasonRateLimited)
				h.advanceClock(time.Minute)
				h.wantJobState(id, job.Dispatched)
			})
		})
	}
}
