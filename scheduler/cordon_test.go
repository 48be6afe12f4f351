package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// takeLastDrainOrder empties the inbox and returns the last drain message, or nil if there was
// none.
func (f *fakeAgent) takeLastDrainOrder() (d *wire.Drain) {
	for _, m := range f.takeInbox() {
		if m.Drain != nil {
			d = m.Drain
		}
	}
	return d
}

func TestCordon(t *testing.T) {
	t.Parallel()
	cordon := &command.CordonAgents{IDs: []string{"a"}, Cordoned: true, Reason: "new disk"}
	t.Run("running jobs continue but no new jobs are dispatched", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			h.mustApply(cordon)
			id := h.submitJob(model.Spec{})
			a.completeAttempt(d)
			h.wantJobState(id, job.Pending)
			if reasons, err := h.scheduler.Explain(h.t.Context(), id); err != nil || len(reasons) != 1 || reasons[0].Kind != api.ReasonAgentCordoned || !strings.HasSuffix(reasons[0].Text, "Z: new disk") {
				t.Errorf("Explain() = %+v, %v; want one AgentCordoned reason", reasons, err)
			}
			h.mustApply(&command.CordonAgents{IDs: []string{"a"}})
			if d := a.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})
	t.Run("a cordon applies to an offline agent and survives a leader change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			a.disconnect()
			h.mustApply(cordon)
			a.connect()
			h.wantJobState(h.submitJob(model.Spec{}), job.Pending)
			h.restartTerm()
			a.announceSession()
			h.wantJobState(h.submitJob(model.Spec{}), job.Pending)
			// A changed registration does not remove the cordon.
			a.hello.AgentVersion = "2"
			a.connect()
			h.advanceClock(time.Minute)
			h.wantJobState(h.submitJob(model.Spec{}), job.Pending)
		})
	})
	t.Run("a job submitted together with the cordon goes to another agent", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			id := h.mustApply(cordon, &command.Submit{Spec: specWithTestDefaults(model.Spec{MaxAttempts: 1})})[1].Job
			if ds := a.takeDispatches(); len(ds) > 0 {
				t.Errorf("cordoned agent received %+v", ds)
			}
			if d := h.connectAgent("b", 1).acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})
}

func TestStopAndRestartOrders(t *testing.T) {
	t.Parallel()
	restart := &command.RequestAgentAction{IDs: []string{"a"}, Action: job.StopRestart, Reason: "upgrade"}
	t.Run("an agent restarts after its jobs have finished", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			h.mustApply(restart)
			id := h.submitJob(model.Spec{})
			h.advanceClock(time.Minute)
			h.wantJobState(id, job.Pending)
			if got := a.takeLastDrainOrder(); got != nil {
				t.Fatalf("got drain message %+v before the job finished", got)
			}
			a.completeAttempt(d)
			if got := a.takeLastDrainOrder(); got == nil || !got.Restart || got.Reason != "upgrade" {
				t.Fatalf("unexpected drain message %+v", got)
			}
			a.sendMessages(wire.Message{Drain: &wire.Drain{}})
			a.sendMessages(wire.Message{Bye: &wire.Bye{}})
			a.disconnect()
			a.seenSeq = 0 // simulate a new process
			a.connect()
			if d := a.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})
	t.Run("an immediate stop is sent without waiting for jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			h.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
			h.mustApply(&command.RequestAgentAction{IDs: []string{"a"}, Action: job.StopShutdown, Immediate: true})
			if got := a.takeLastDrainOrder(); got == nil || got.Restart {
				t.Fatalf("unexpected drain message %+v", got)
			}
		})
	})
	t.Run("a drain waits only until its deadline", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			first := h.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
			h.mustApply(&command.RequestAgentAction{IDs: []string{"a"}, Action: job.StopDrain, Deadline: job.TimeOf(time.Now().Add(time.Minute))})
			h.advanceClock(50 * time.Second)
			if a.takeLastDrainOrder() != nil {
				t.Fatal("got a drain message before the deadline")
			}
			h.wantJobState(h.submitJob(model.Spec{}), job.Pending)
			h.advanceClock(20 * time.Second)
			if a.takeLastDrainOrder() == nil {
				t.Fatal("got no drain message after the deadline")
			}
			h.wantJobState(first, job.Running)
			a.seenSeq = 0 // simulate a new process, which is still cordoned
			a.connect()
			h.wantJobState(h.submitJob(model.Spec{}), job.Pending)
		})
	})
	t.Run("an offline agent receives the request when it reconnects", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			a.disconnect()
			h.mustApply(restart)
			a.connect()
			if a.takeLastDrainOrder() == nil {
				t.Error("got no drain message after reconnecting")
			}
			// A new leader resends the request, because there is no record of whether it was sent.
			h.restartTerm()
			a.announceSession()
			if a.takeLastDrainOrder() == nil {
				t.Error("got no drain message from the new leader")
			}
		})
	})
	t.Run("a request does not apply to a new agent process", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			a.disconnect()
			h.mustApply(restart)
			a.seenSeq = 0
			a.connect()
			if got := a.takeLastDrainOrder(); got != nil {
				t.Errorf("unexpected drain message %+v", got)
			}
			h.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
			if row := h.machine.Agents()[0]; row.PendingStop != nil {
				t.Errorf("stop request %+v is still stored", row.PendingStop)
			}
		})
	})
	t.Run("uncordoning withdraws the request", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			h.mustApply(restart)
			h.mustApply(&command.CordonAgents{IDs: []string{"a"}})
			a.completeAttempt(d)
			if got := a.takeLastDrainOrder(); got != nil {
				t.Errorf("unexpected drain message %+v", got)
			}
			h.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
		})
	})
}
