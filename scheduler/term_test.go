package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

func TestLeaderTermChanges(t *testing.T) {
	t.Parallel()
	t.Run("agents keep their running jobs after a leader change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			a := b.connectAgent("x", 2)
			id := b.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			b.restartTerm()
			a.announceSession()
			b.advanceClock(30 * time.Second)
			a.completeAttempt(d)
			if j := b.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
				t.Errorf("got %d attempts, want 1", len(j.Attempts))
			}
		})
	})

	t.Run("a session announced just before Lead is accepted", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			a := b.connectAgent("x", 2)
			b.stopTerm()
			a.takeInbox()
			h := a.hello
			a.sendEnvelope(wire.Envelope{OpenSessionHello: &h})
			b.startTerm()
			b.wantJobState(b.submitJob(model.Spec{}), job.Dispatched)
		})
	})

	t.Run("a session announced long before Lead is ignored", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			a := b.connectAgent("x", 2)
			b.stopTerm()
			h := a.hello
			a.sendEnvelope(wire.Envelope{OpenSessionHello: &h})
			time.Sleep(time.Minute)
			b.startTerm()
			b.wantJobState(b.submitJob(model.Spec{}), job.Pending)
		})
	})

	t.Run("an agent that does not reach the new leader loses its jobs when the lease expires", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			a := b.connectAgent("x", 2)
			id := b.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
			a.skipHeartbeats = true
			b.restartTerm()
			b.advanceClock(14 * time.Second)
			b.wantJobState(id, job.Dispatched)
			b.advanceClock(2 * time.Second)
			b.wantJobState(id, job.Pending)
			if row, _ := b.machine.Agent("x"); row.Status != job.AgentLost {
				t.Errorf("agent status is %s, want lost", row.Status)
			}
		})
	})

	t.Run("a new leader loads pending jobs, delayed jobs and paused queues", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			b.mustApply(&command.PauseQueue{Queue: "paused", Paused: true})
			first, second := b.submitJob(model.Spec{}), b.submitJob(model.Spec{})
			later := b.submitJob(model.Spec{RunAt: job.TimeOf(time.Now().Add(time.Minute))})
			b.restartTerm()
			a := b.connectAgent("x", 10)
			a.hello.Queues = []string{"default", "paused"}
			a.connect()
			b.wantJobState(first, job.Dispatched)
			b.wantJobState(second, job.Dispatched)
			b.wantJobState(b.submitJob(model.Spec{Queue: "paused"}), job.Pending)
			b.advanceClock(6 * time.Second)
			a.holdAllWithoutAck()
			b.advanceClock(time.Minute + time.Second)
			b.wantJobState(later, job.Dispatched)
		})
	})

	t.Run("without a term no job is dispatched and no call blocks", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			a := b.connectAgent("x", 2)
			b.stopTerm()
			b.wantJobState(b.submitJob(model.Spec{}), job.Pending)
			if _, ok := b.scheduler.AgentLoad(model.Key(a.id)); ok {
				t.Error("AgentLoad returned a load although the node is not the leader")
			}
		})
	})

	t.Run("a backlog larger than the window is dispatched in order", func(t *testing.T) {
		testenv.SkipIfShort(t)
		runWithHarness(t, Config{}, func(b *harness) {
			n := testenv.NormalOrLong(window.MaxCapacity+1000, 2*window.MaxCapacity+3000)
			batch := make([]command.Command, 500)
			for id := 0; id < n; id += len(batch) {
				for i := range batch {
					batch[i] = &command.Submit{Spec: specWithTestDefaults(model.Spec{})}
				}
				b.mustApply(batch...)
			}
			b.restartTerm()
			a := b.connectAgent("x", 200)
			var expect job.ID
			for done := 0; done < n; {
				ds := a.takeDispatches()
				if len(ds) == 0 {
					t.Fatalf("no more dispatches after %d jobs", done)
				}
				results := make([]wire.Message, len(ds))
				for i, d := range ds {
					if d.Job <= expect {
						t.Fatalf("job %d was dispatched after job %d", d.Job, expect)
					}
					expect = d.Job
					results[i] = wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}}
				}
				done += len(ds)
				a.sendMessages(results...)
			}
			if q, err := b.machine.Queue("default"); err != nil || q.CountsByState[job.Completed] < int64(n) {
				t.Errorf("got queue %+v and error %v, want all jobs completed", q, err)
			}
		})
	})
}
