package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestCancel(t *testing.T) {
	t.Parallel()
	cancelOf := func(p *fakeAgent) *wire.Cancel {
		for _, m := range p.takeInbox() {
			if m.Cancel != nil {
				return m.Cancel
			}
		}
		return nil
	}

	t.Run("the job is cancelled once the agent has stopped it", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.mustApply(&command.Cancel{Job: id, Reason: "not needed"})
			h.wantJobState(id, job.Dispatched)
			if c := cancelOf(x); c == nil || c.Fence != d.Fence || c.Reason != "not needed" || c.GraceMillis != 10_000 || c.Revoked {
				t.Errorf("got %+v", c)
			}
			if a := x.sendResult(d, "cancelled", nil); a == nil || !a.Accepted {
				t.Errorf("got acknowledgment %+v, want the result accepted", a)
			}
			if j := h.wantJobState(id, job.Cancelled); j.CancelReason != "not needed" {
				t.Errorf("unexpected cancel reason %q", j.CancelReason)
			}
		})
	})

	t.Run("a job that fails after a cancel request is not retried", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.mustApply(&command.Cancel{Job: id})
			x.sendResult(d, "failed", nil)
			h.wantJobState(id, job.Cancelled)
		})
	})

	t.Run("a job that completes despite a cancel request is completed", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.mustApply(&command.Cancel{Job: id})
			x.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("an attempt that exceeds the grace period is dropped", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.mustApply(&command.Cancel{Job: id})
			x.takeInbox()
			h.advanceClock(12 * time.Second)
			h.wantJobState(id, job.Running)
			h.advanceClock(2 * time.Second)
			if c := cancelOf(x); c == nil || !c.Revoked || c.Fence != d.Fence {
				t.Errorf("got %+v", c)
			}
			h.wantJobState(id, job.Running)
			x.sendHeartbeat() // this heartbeat no longer lists the attempt
			h.wantJobState(id, job.Cancelled)
		})
	})

	t.Run("a job on an unresponsive agent stays active until the lease expires", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.setSetting("cancel_grace", 1000)
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{Lease: job.Minute})
			x.acceptOnlyDispatch()
			x.sendHeartbeat()
			x.skipHeartbeats = true // simulate a suspended agent: its connection stays open and its job keeps running
			h.mustApply(&command.Cancel{Job: id})
			h.advanceClock(55 * time.Second)
			if j := h.getJob(id); !j.State.Active() {
				t.Fatalf("job is %s while its agent may still be running it", j.State)
			}
			h.advanceClock(6 * time.Second)
			h.wantJobState(id, job.Cancelled)
		})
	})

	t.Run("the request is resent when the agent reconnects", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			x.disconnect()
			h.mustApply(&command.Cancel{Job: id})
			x.connect()
			if c := cancelOf(x); c == nil || c.Fence != d.Fence {
				t.Errorf("got %+v", c)
			}
		})
	})

	t.Run("a new leader resends the request", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			d := x.acceptOnlyDispatch()
			h.mustApply(&command.Cancel{Job: id})
			h.restartTerm()
			x.takeInbox()
			x.announceSession()
			if c := cancelOf(x); c == nil || c.Fence != d.Fence {
				t.Errorf("got %+v", c)
			}
			h.advanceClock(14 * time.Second)
			x.sendHeartbeat()
			h.wantJobState(id, job.Cancelled)
		})
	})
}

func TestJobOfStoppingRunIsSetAside(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		h.mustApply(&command.SetWorkflow{Name: "w", Source: []byte("1")})
		run := h.mustApply(&command.StartRun{Spec: model.RunSpec{Workflow: "w", Version: 1}})[0].Job
		running := model.RunStatus{State: job.RunRunning}
		h.mustApply(&command.AdvanceRun{
			Run:          run,
			Transition:   model.RunTransition{Status: running, ChangedSteps: []model.RunStep{{ID: "a", State: job.StepRunning}}},
			JobsToSubmit: []command.Submit{{Spec: specWithTestDefaults(model.Spec{}), RunStep: &job.StepRef{Run: run, Step: "a"}}},
		}, &command.SendRunMessage{Run: run, Message: model.RunMessage{Kind: model.RunCancel}})
		stepJob, other := run+1, h.submitJob(model.Spec{})

		x := h.connectAgent("x", 1)
		d := x.acceptOnlyDispatch()
		h.wantJobState(stepJob, job.Pending)
		h.wantJobState(other, job.Dispatched)
		x.completeAttempt(d)

		// If the run does not cancel the job after all, the job is not lost.
		h.mustApply(&command.AdvanceRun{Run: run, ExpectedTransitionCount: 1, Transition: model.RunTransition{Status: running, ConsumedMessageCount: 1}})
		h.advanceClock(rejectedJobRecheckDelay)
		h.wantJobState(stepJob, job.Dispatched)
	})
}
