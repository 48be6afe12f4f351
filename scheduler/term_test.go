package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

func TestTerm(t *testing.T) {
	t.Parallel()
	t.Run("a new leader lets agents go on with what they run", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 2)
			id := b.submit(job.Spec{})
			d := x.acceptOne()
			b.restartTerm()
			x.announce()
			b.advance(30 * time.Second)
			x.complete(d)
			if j := b.wantState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("took %d attempts", len(j.Attempts))
			}
		})
	})

	t.Run("an Up that comes before Lead counts", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 2)
			b.stop()
			x.takeInbox()
			h := x.hello
			x.sendEnvelope(wire.Envelope{SessionUp: &h})
			b.startTerm()
			b.wantState(b.submit(job.Spec{}), job.Dispatched)
		})
	})

	t.Run("an Up that came long before Lead does not", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 2)
			b.stop()
			h := x.hello
			x.sendEnvelope(wire.Envelope{SessionUp: &h})
			time.Sleep(time.Minute)
			b.startTerm()
			b.wantState(b.submit(job.Spec{}), job.Pending)
		})
	})

	t.Run("an agent that does not come to the new leader loses its work after a lease", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 2)
			id := b.submit(job.Spec{})
			x.acceptOne()
			x.skipHeartbeats = true
			b.restartTerm()
			b.advance(14 * time.Second)
			b.wantState(id, job.Dispatched)
			b.advance(2 * time.Second)
			b.wantState(id, job.Pending)
			if row, _ := b.machine.Agent("x"); row.Status != job.AgentLost {
				t.Errorf("the agent is %s", row.Status)
			}
		})
	})

	t.Run("a new leader finds the waiting jobs, the delayed ones and the paused queues", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			b.mustApply(&command.SetQueue{Queue: "paused", Paused: true})
			first, second := b.submit(job.Spec{}), b.submit(job.Spec{})
			later := b.submit(job.Spec{RunAt: job.TimeOf(time.Now().Add(time.Minute))})
			b.restartTerm()
			x := b.connectAgent("x", 10)
			x.hello.Queues = []string{"default", "paused"}
			x.connect()
			b.wantState(first, job.Dispatched)
			b.wantState(second, job.Dispatched)
			b.wantState(b.submit(job.Spec{Queue: "paused"}), job.Pending)
			b.advance(6 * time.Second)
			x.holdAll()
			b.advance(time.Minute + time.Second)
			b.wantState(later, job.Dispatched)
		})
	})

	t.Run("without a term nothing is decided and nothing blocks", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 2)
			b.stop()
			b.wantState(b.submit(job.Spec{}), job.Pending)
			if _, ok := b.scheduler.AgentLoad(job.Key(x.id)); ok {
				t.Error("knows an agent's load without leading")
			}
		})
	})

	t.Run("more than a window waits and all of it is done in order", func(t *testing.T) {
		runTest(t, Config{}, func(b *harness) {
			n := testenv.ShortOrLong(window.MaxCapacity+1000, 2*window.MaxCapacity+3000)
			batch := make([]command.Command, 500)
			for id := 0; id < n; id += len(batch) {
				for i := range batch {
					batch[i] = &command.Submit{Spec: normalizedSpec(job.Spec{})}
				}
				b.mustApply(batch...)
			}
			b.restartTerm()
			x := b.connectAgent("x", 200)
			var expect job.ID
			for done := 0; done < n; {
				ds := x.takeDispatches()
				if len(ds) == 0 {
					t.Fatalf("nothing comes after %d", done)
				}
				results := make([]wire.Message, len(ds))
				for i, d := range ds {
					if d.Job <= expect {
						t.Fatalf("job %d comes after %d", d.Job, expect)
					}
					expect = d.Job
					results[i] = wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}}
				}
				done += len(ds)
				x.sendMessages(results...)
			}
			if q, err := b.machine.Queue("default"); err != nil || q.Counts[job.Completed] < int64(n) {
				t.Errorf("got %+v, %v", q, err)
			}
		})
	})
}
