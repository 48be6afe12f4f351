package scheduler

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestCriticalDiskStopsDispatchButNotResults(t *testing.T) {
	t.Parallel()
	var critical atomic.Bool
	runWithHarness(t, Config{DiskCritical: critical.Load}, func(b *harness) {
		x := b.connectAgent("x", 2)
		first := b.submitJob(job.Spec{})
		running := x.acceptOnlyDispatch()

		critical.Store(true)
		b.advanceClock(time.Second)
		second := b.submitJob(job.Spec{})
		x.completeAttempt(running)
		b.wantJobState(first, job.Completed)
		b.advanceClock(time.Second)
		b.wantJobState(second, job.Pending)
		if reasons, err := b.scheduler.Explain(t.Context(), second); err != nil || len(reasons) != 1 || reasons[0].Kind != DiskCritical {
			t.Errorf("Explain returned %v, %v", reasons, err)
		}

		critical.Store(false)
		b.advanceClock(time.Second)
		x.completeAttempt(x.acceptOnlyDispatch())
		b.wantJobState(second, job.Completed)
	})
}

// failSetAgentAndCountOthers makes every SetAgent fail with err. It returns the number of commands that the
// log has accepted since then.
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
	hello.HeldAttempts = f.heldList
	f.sendEnvelope(wire.Envelope{OpenSessionHello: &hello})
	if !f.sessionClosed() || f.closeErr.Code != code {
		f.harness.t.Fatalf("the session was closed with %v, want %s", f.closeErr, code)
	}
	f.disconnect()
}

func TestReconnectingOnAFullDiskWritesNothing(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(b *harness) {
		busy := b.connectAgent("busy", 2)
		first := b.submitJob(job.Spec{})
		running := busy.acceptOnlyDispatch()
		idle := b.connectAgent("idle", 1)
		idle.disconnect()

		accepted := b.failSetAgentAndCountOthers(command.ErrDiskFull)
		busy.connect()
		if row, err := b.machine.Agent("busy"); err != nil || row.Status != job.AgentDisconnected {
			t.Fatalf("the replaced session is stored as %+v, %v", row, err)
		}
		accepted.Store(0)
		for range 20 {
			busy.disconnect()
			busy.connect()
			idle.connectExpectingRejection("disk_low")
		}
		if n := accepted.Load(); n != 0 {
			t.Errorf("reconnections wrote %d commands", n)
		}

		second := b.submitJob(job.Spec{})
		b.advanceClock(5 * time.Minute)
		busy.completeAttempt(running)
		if j := b.wantJobState(first, job.Completed); len(j.Attempts) != 1 {
			t.Errorf("the job needed %d attempts", len(j.Attempts))
		}
		b.wantJobState(second, job.Pending)

		b.setProposeHook(nil)
		busy.sendHeartbeat()
		if row, err := b.machine.Agent("busy"); err != nil || row.Session != busy.sessionID || row.Status != job.AgentReady {
			t.Errorf("the session is stored as %+v, %v", row, err)
		}
		busy.completeAttempt(busy.acceptOnlyDispatch())
		b.wantJobState(second, job.Completed)
	})
}

func TestRejectedConnectionDoesNotRenewTheLease(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(b *harness) {
		x := b.connectAgent("x", 1)
		id := b.submitJob(job.Spec{})
		x.acceptOnlyDispatch()
		x.disconnect()
		b.failSetAgentAndCountOthers(job.Errorf(job.TooLarge, "resident_memory_full", "no memory"))
		for range 120 {
			x.connectExpectingRejection("resident_memory_full")
			b.advanceClock(time.Second)
		}
		if j := b.getJob(id); j.State.Active() {
			t.Errorf("the job is still %s on an agent that was never welcomed", j.State)
		}
	})
}
