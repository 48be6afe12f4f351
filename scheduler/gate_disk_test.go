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
	runTest(t, Config{DiskCritical: critical.Load}, func(b *harness) {
		x := b.connectAgent("x", 2)
		first := b.submit(job.Spec{})
		running := x.acceptOne()

		critical.Store(true)
		b.advance(time.Second)
		second := b.submit(job.Spec{})
		x.complete(running)
		b.wantState(first, job.Completed)
		b.advance(time.Second)
		b.wantState(second, job.Pending)
		if reasons, err := b.scheduler.Explain(t.Context(), second); err != nil || len(reasons) != 1 || reasons[0].Kind != DiskCritical {
			t.Errorf("Explain returned %v, %v", reasons, err)
		}

		critical.Store(false)
		b.advance(time.Second)
		x.complete(x.acceptOne())
		b.wantState(second, job.Completed)
	})
}

// rejectAgentRows makes every SetAgent fail with err. It returns the number of commands that the
// log has accepted since then.
func (h *harness) rejectAgentRows(err error) *atomic.Int64 {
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
	hello.Held = f.held
	f.sendEnvelope(wire.Envelope{SessionUp: &hello})
	if !f.sessionClosed() || f.closeErr.Code != code {
		f.harness.t.Fatalf("the session was closed with %v, want %s", f.closeErr, code)
	}
	f.disconnect()
}

func TestReconnectingOnAFullDiskWritesNothing(t *testing.T) {
	t.Parallel()
	runTest(t, Config{}, func(b *harness) {
		busy := b.connectAgent("busy", 2)
		first := b.submit(job.Spec{})
		running := busy.acceptOne()
		idle := b.connectAgent("idle", 1)
		idle.disconnect()

		accepted := b.rejectAgentRows(command.ErrDiskFull)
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

		second := b.submit(job.Spec{})
		b.advance(5 * time.Minute)
		busy.complete(running)
		if j := b.wantState(first, job.Completed); len(j.Attempts) != 1 {
			t.Errorf("the job needed %d attempts", len(j.Attempts))
		}
		b.wantState(second, job.Pending)

		b.setProposeHook(nil)
		busy.sendHeartbeat()
		if row, err := b.machine.Agent("busy"); err != nil || row.Session != busy.session || row.Status != job.AgentReady {
			t.Errorf("the session is stored as %+v, %v", row, err)
		}
		busy.complete(busy.acceptOne())
		b.wantState(second, job.Completed)
	})
}

func TestRejectedConnectionDoesNotRenewTheLease(t *testing.T) {
	t.Parallel()
	runTest(t, Config{}, func(b *harness) {
		x := b.connectAgent("x", 1)
		id := b.submit(job.Spec{})
		x.acceptOne()
		x.disconnect()
		b.rejectAgentRows(job.Errorf(job.TooLarge, "resident_memory_full", "no memory"))
		for range 120 {
			x.connectExpectingRejection("resident_memory_full")
			b.advance(time.Second)
		}
		if j := b.job(id); j.State.Active() {
			t.Errorf("the job is still %s on an agent that was never welcomed", j.State)
		}
	})
}
