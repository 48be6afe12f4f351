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
	play(t, Config{DiskCritical: critical.Load}, func(b *bundle) {
		x := b.agent("x", 2)
		first := b.submit(job.Spec{})
		running := x.take()

		critical.Store(true)
		b.pass(time.Second)
		second := b.submit(job.Spec{})
		x.complete(running)
		b.is(first, job.Completed)
		b.pass(time.Second)
		b.is(second, job.Pending)
		if why, err := b.s.Explain(t.Context(), second); err != nil || len(why) != 1 || why[0].Kind != DiskCritical {
			t.Errorf("Explain returned %v, %v", why, err)
		}

		critical.Store(false)
		b.pass(time.Second)
		x.complete(x.take())
		b.is(second, job.Completed)
	})
}

// rejectAgentRows makes every SetAgent fail with err. It returns the number of commands that the
// log has accepted since then.
func (b *bundle) rejectAgentRows(err error) *atomic.Int64 {
	var accepted atomic.Int64
	b.refusing(func(items []command.Item) error {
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

// connectRejected opens a new session and expects the leader to close it with the given code.
func (p *player) connectRejected(code string) {
	p.b.t.Helper()
	p.newSession()
	hello := p.hello
	hello.Held = p.held
	p.deliver(wire.Envelope{Up: &hello})
	if !p.ended() || p.closed.Code != code {
		p.b.t.Fatalf("the session was closed with %v, want %s", p.closed, code)
	}
	p.drop()
}

func TestReconnectingOnAFullDiskWritesNothing(t *testing.T) {
	t.Parallel()
	play(t, Config{}, func(b *bundle) {
		busy := b.agent("busy", 2)
		first := b.submit(job.Spec{})
		running := busy.take()
		idle := b.agent("idle", 1)
		idle.drop()

		accepted := b.rejectAgentRows(command.ErrDiskFull)
		busy.connect()
		if row, err := b.machine.Agent("busy"); err != nil || row.Status != job.AgentDisconnected {
			t.Fatalf("the replaced session is stored as %+v, %v", row, err)
		}
		accepted.Store(0)
		for range 20 {
			busy.drop()
			busy.connect()
			idle.connectRejected("disk_low")
		}
		if n := accepted.Load(); n != 0 {
			t.Errorf("reconnections wrote %d commands", n)
		}

		second := b.submit(job.Spec{})
		b.pass(5 * time.Minute)
		busy.complete(running)
		if j := b.is(first, job.Completed); len(j.Attempts) != 1 {
			t.Errorf("the job needed %d attempts", len(j.Attempts))
		}
		b.is(second, job.Pending)

		b.refusing(nil)
		busy.beat()
		if row, err := b.machine.Agent("busy"); err != nil || row.Session != busy.session || row.Status != job.AgentReady {
			t.Errorf("the session is stored as %+v, %v", row, err)
		}
		busy.complete(busy.take())
		b.is(second, job.Completed)
	})
}

func TestRejectedConnectionDoesNotRenewTheLease(t *testing.T) {
	t.Parallel()
	play(t, Config{}, func(b *bundle) {
		x := b.agent("x", 1)
		id := b.submit(job.Spec{})
		x.take()
		x.drop()
		b.rejectAgentRows(job.Errorf(job.TooLarge, "resident_memory_full", "no memory"))
		for range 120 {
			x.connectRejected("resident_memory_full")
			b.pass(time.Second)
		}
		if j := b.job(id); j.State.Active() {
			t.Errorf("the job is still %s on an agent that was never welcomed", j.State)
		}
	})
}
