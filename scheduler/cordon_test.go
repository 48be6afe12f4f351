package scheduler

import (
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// drainMessages returns the newest order that an agent was sent, nil when there was none.
func (p *fakeAgent) drainMessages() (d *wire.Drain) {
	for _, m := range p.takeInbox() {
		if m.Drain != nil {
			d = m.Drain
		}
	}
	return d
}

func TestCordon(t *testing.T) {
	t.Parallel()
	cordon := &command.CordonAgents{IDs: []string{"a"}, Cordoned: true, Reason: "new disk"}
	t.Run("what runs goes on, and nothing new comes until it is uncordoned", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			a := b.agent("a", 5)
			b.submit(job.Spec{})
			d := a.acceptOne()
			b.record(cordon)
			id := b.submit(job.Spec{})
			a.complete(d)
			b.wantState(id, job.Pending)
			if why, err := b.s.Explain(t.Context(), id); err != nil || len(why) != 1 || why[0].Kind != AgentCordoned || !strings.HasSuffix(why[0].Text, "Z: new disk") {
				t.Errorf("%+v, %v", why, err)
			}
			b.record(&command.CordonAgents{IDs: []string{"a"}})
			if d := a.acceptOne(); d.Job != id {
				t.Errorf("got job %d", d.Job)
			}
		})
	})
	t.Run("it holds for one that was away, and under the next leader", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			a := b.agent("a", 5)
			a.disconnect()
			b.record(cordon)
			a.connect()
			b.wantState(b.submit(job.Spec{}), job.Pending)
			b.restartTerm()
			a.announce()
			b.wantState(b.submit(job.Spec{}), job.Pending)
			// What the agent says of itself changes nothing of it.
			a.hello.Version = "2"
			a.connect()
			b.advance(time.Minute)
			b.wantState(b.submit(job.Spec{}), job.Pending)
		})
	})
	t.Run("a job that was being given to it goes to another one", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			a := b.agent("a", 5)
			id := b.record(cordon, &command.Submit{Spec: normalizedSpec(job.Spec{MaxAttempts: 1})})[1].Job
			if ds := a.dispatches(); len(ds) > 0 {
				t.Errorf("it got %+v", ds)
			}
			if d := b.agent("b", 1).acceptOne(); d.Job != id {
				t.Errorf("got job %d", d.Job)
			}
		})
	})
}

func TestStopAndRestartOrders(t *testing.T) {
	t.Parallel()
	restart := &command.OrderAgents{IDs: []string{"a"}, Action: job.OrderRestart, Reason: "upgrade"}
	t.Run("an agent restarts when its jobs have ended", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			a := b.agent("a", 5)
			b.submit(job.Spec{})
			d := a.acceptOne()
			b.record(restart)
			id := b.submit(job.Spec{})
			b.advance(time.Minute)
			b.wantState(id, job.Pending)
			if got := a.drainMessages(); got != nil {
				t.Fatalf("told %+v before", got)
			}
			a.complete(d)
			if got := a.drainMessages(); got == nil || !got.Restart || got.Reason != "upgrade" {
				t.Fatalf("told %+v", got)
			}
			a.sendMessages(wire.Message{Drain: &wire.Drain{}})
			a.sendMessages(wire.Message{Bye: &wire.Bye{}})
			a.disconnect()
			a.seen = 0 // another process
			a.connect()
			if d := a.acceptOne(); d.Job != id {
				t.Errorf("got job %d", d.Job)
			}
		})
	})
	t.Run("one that is to go now is told at once", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			a := b.agent("a", 5)
			b.submit(job.Spec{})
			a.acceptOne()
			b.record(&command.OrderAgents{IDs: []string{"a"}, Action: job.OrderShutdown, Immediate: true})
			if got := a.drainMessages(); got == nil || got.Restart {
				t.Fatalf("told %+v", got)
			}
		})
	})
	t.Run("one that drains is waited for no longer than was said", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			a := b.agent("a", 5)
			first := b.submit(job.Spec{})
			a.acceptOne()
			b.record(&command.OrderAgents{IDs: []string{"a"}, Action: job.OrderDrain, Until: job.TimeOf(time.Now().Add(time.Minute))})
			b.advance(50 * time.Second)
			if a.drainMessages() != nil {
				t.Fatal("it is to go before the time is over")
			}
			b.wantState(b.submit(job.Spec{}), job.Pending)
			b.advance(20 * time.Second)
			if a.drainMessages() == nil {
				t.Fatal("it was not told to go")
			}
			b.wantState(first, job.Running)
			a.seen = 0 // another process, and the agent is still cordoned
			a.connect()
			b.wantState(b.submit(job.Spec{}), job.Pending)
		})
	})
	t.Run("one that was away is told when it comes back", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			a := b.agent("a", 5)
			a.disconnect()
			b.record(restart)
			a.connect()
			if a.drainMessages() == nil {
				t.Error("it was not told")
			}
			// So does the next leader, who can't know whether it was.
			b.restartTerm()
			a.announce()
			if a.drainMessages() == nil {
				t.Error("it was not told by the next leader")
			}
		})
	})
	t.Run("a new process has nothing to do with the order for the one before", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			a := b.agent("a", 5)
			a.disconnect()
			b.record(restart)
			a.seen = 0
			a.connect()
			if got := a.drainMessages(); got != nil {
				t.Errorf("told %+v", got)
			}
			b.submit(job.Spec{})
			a.acceptOne()
			if row := b.machine.Agents()[0]; row.Order != nil {
				t.Errorf("the order is still there: %+v", row.Order)
			}
		})
	})
	t.Run("it can be called off", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			a := b.agent("a", 5)
			b.submit(job.Spec{})
			d := a.acceptOne()
			b.record(restart)
			b.record(&command.CordonAgents{IDs: []string{"a"}})
			a.complete(d)
			if got := a.drainMessages(); got != nil {
				t.Errorf("told %+v", got)
			}
			b.submit(job.Spec{})
			a.acceptOne()
		})
	})
}
