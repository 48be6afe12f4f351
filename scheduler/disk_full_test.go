package scheduler

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestFullDiskStopsDispatchButNotResults(t *testing.T) {
	t.Parallel()
	var full atomic.Bool
	runWithHarness(t, Config{DiskFull: full.Load}, func(h *harness) {
		a := h.connectAgent("x", 2)
		first := h.submitJob(model.Spec{})
		running := a.acceptOnlyDispatch()

		full.Store(true)
		h.advanceClock(time.Second)
		second := h.submitJob(model.Spec{})
		a.completeAttempt(running)
		h.wantJobState(first, job.Completed)
		h.advanceClock(time.Second)
		h.wantJobState(second, job.Pending)
		if reasons, err := h.scheduler.Explain(h.t.Context(), second); err != nil || len(reasons) != 1 || reasons[0].Kind != api.ReasonDiskFull {
			t.Errorf("Explain() = %v, %v; want one DiskFull reason", reasons, err)
		}

		full.Store(false)
		h.advanceClock(time.Second)
		a.completeAttempt(a.acceptOnlyDispatch())
		h.wantJobState(second, job.Completed)
	})
}

// failSetAgentAndCountOthers installs a hook that returns err for each proposal that contains a
// SetAgent command. Other proposals go through, and the returned counter counts their commands.
func (h *harness) failSetAgentAndCountOthers(err error) *atomic.Int64 {
	var accepted atomic.Int64
	h.setProposeHook(func(items []command.Item) error {
		for _, it := range items {
			if it.Command.Kind() == command.KindSetAgent {
				return err
			}
		}
		accepted.Add(int64(len(items)))
		return nil
	})
	return &accepted
}

// connectExpectingRejection opens a new session and expects the leader to close it with the given code.
func (f *fakeAgent) connectExpectingRejection(code string) {
	f.harness.t.Helper()
	f.newSession()
	hello := f.hello
	hello.AssignedAttempts = f.assignedList
	f.sendEnvelope(wire.Envelope{OpenSessionHello: &hello})
	if !f.sessionClosed() || f.closeErr.Code != code {
		f.harness.t.Fatalf("the session was closed with %v, want %s", f.closeErr, code)
	}
	f.disconnect()
}

func TestReconnectingOnAFullDiskWritesNothing(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		busy := h.connectAgent("busy", 2)
		first := h.submitJob(model.Spec{})
		running := busy.acceptOnlyDispatch()
		idle := h.connectAgent("idle", 1)
		idle.disconnect()

		accepted := h.failSetAgentAndCountOthers(command.ErrDiskFull)
		busy.connect()
		if row, err := h.machine.Agent("busy"); err != nil || row.Status != job.AgentDisconnected {
			t.Fatalf("got agent %+v and error %v, want the replaced session stored as disconnected", row, err)
		}
		accepted.Store(0)
		for range 20 {
			busy.disconnect()
			busy.connect()
			idle.connectExpectingRejection("disk_low")
		}
		if n := accepted.Load(); n != 0 {
			t.Errorf("reconnecting wrote %d commands, want 0", n)
		}

		second := h.submitJob(model.Spec{})
		h.advanceClock(5 * time.Minute)
		busy.completeAttempt(running)
		if j := h.wantJobState(first, job.Completed); len(j.Attempts) != 1 {
			t.Errorf("got %d attempts, want 1", len(j.Attempts))
		}
		h.wantJobState(second, job.Pending)

		h.setProposeHook(nil)
		busy.sendHeartbeat()
		if row, err := h.machine.Agent("busy"); err != nil || row.Session != busy.sessionID || row.Status != job.AgentReady {
			t.Errorf("got agent %+v and error %v, want the current session stored as ready", row, err)
		}
		busy.completeAttempt(busy.acceptOnlyDispatch())
		h.wantJobState(second, job.Completed)
	})
}

func TestRejectedConnectionDoesNotRenewTheLease(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{})
		a.acceptOnlyDispatch()
		a.disconnect()
		h.failSetAgentAndCountOthers(job.Errorf(job.TooLarge, "resident_memory_full", "no memory"))
		for range 120 {
			a.connectExpectingRejection("resident_memory_full")
			h.advanceClock(time.Second)
		}
		if j := h.getJob(id); j.State.Active() {
			t.Errorf("the job is still %s on an agent that was never welcomed", j.State)
		}
	})
}
