package scheduler

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// completeAllDispatches completes dispatched jobs until the agent receives no more.
func (f *fakeAgent) completeAllDispatches() {
	for ds := f.takeDispatches(); len(ds) > 0; ds = f.takeDispatches() {
		for _, d := range ds {
			f.sendMessages(wire.Message{Result: &wire.Result{Job: d.Job, Fence: d.Fence, Outcome: "completed"}})
		}
	}
}

// TestAgentBackoff covers agents that send heartbeats but do not accept their jobs.
func TestAgentBackoff(t *testing.T) {
	t.Parallel()
	const jobs, slots = 200, 1000
	for _, tt := range []struct {
		name string
		// live simulates the faulty agent. It handles the dispatches that the agent has received so
		// far.
		live   func(b *harness, a *fakeAgent)
		reason string
	}{
		{"acknowledges", func(_ *harness, a *fakeAgent) { a.takeInbox() }, "unacknowledged"},
		{"rejects", func(_ *harness, a *fakeAgent) {
			for _, d := range a.takeDispatches() {
				a.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
			}
		}, "rejected"},
		{"loses", func(_ *harness, a *fakeAgent) {
			for _, d := range a.takeDispatches() {
				a.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}})
			}
		}, "lost"},
	} {
		name := map[string]string{
			"acknowledges": "an agent that never acknowledges does not starve a queue",
			"rejects":      "an agent that rejects every job does not starve a queue",
			"loses":        "an agent that loses every job does not starve a queue",
		}[tt.name]
		t.Run(name, func(t *testing.T) {
			runWithHarness(t, Config{}, func(b *harness) {
				bad := b.connectAgent("bad", slots)
				ids := make([]job.ID, jobs)
				for i := range ids {
					ids[i] = b.submitJob(model.Spec{})
				}
				good := b.connectAgent("good", 10)
				for range 60 {
					tt.live(b, bad)
					good.completeAllDispatches()
					b.advanceClock(time.Second)
				}
				for _, id := range ids {
					b.wantJobState(id, job.Completed)
				}
				h, _ := b.scheduler.AgentLoad("bad")
				if h.Backoff == nil || h.Backoff.Reason != tt.reason || h.Credit > 1 {
					t.Errorf("unexpected backoff %+v in load %+v", h.Backoff, h)
				}
				before := b.scheduler.activeTerm.Load().agents.byKey["bad"].backoff.consecutiveFailures
				for range 3 * 60 {
					b.submitJob(model.Spec{})
					tt.live(b, bad)
					good.completeAllDispatches()
					b.advanceClock(time.Second)
				}
				if n := b.scheduler.activeTerm.Load().agents.byKey["bad"].backoff.consecutiveFailures - before; n > 12 {
					t.Errorf("got %d more delivery failures in three minutes, want at most 12", n)
				}
			})
		})
	}

	t.Run("an agent that recovers regains all its slots", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			a := b.connectAgent("x", 8)
			var ids []job.ID
			for range 30 {
				ids = append(ids, b.submitJob(model.Spec{}))
			}
			a.takeInbox()
			b.advanceClock(12 * time.Second)
			if l, _ := b.scheduler.AgentLoad("x"); l.Backoff == nil {
				t.Fatalf("got %+v", l)
			}
			for range 120 {
				a.completeAllDispatches()
				b.advanceClock(time.Second)
			}
			for _, id := range ids {
				b.wantJobState(id, job.Completed)
			}
			if l, _ := b.scheduler.AgentLoad("x"); l.Backoff != nil || l.Credit < 8 {
				t.Errorf("got %+v", l)
			}
		})
	})

	t.Run("a faulty new agent fails only a few at-most-once jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			bad := b.connectAgent("bad", 10_000)
			var ids []job.ID
			for range 300 {
				ids = append(ids, b.submitJob(model.Spec{MaxAttempts: 1}))
			}
			bad.takeInbox()
			b.advanceClock(12 * time.Second)
			good := b.connectAgent("good", 100)
			for range 60 {
				bad.takeInbox()
				good.completeAllDispatches()
				b.advanceClock(time.Second)
			}
			failed := 0
			for _, id := range ids {
				if b.getJob(id).State == job.Failed {
					failed++
				}
			}
			if failed == 0 || failed > 100 {
				t.Errorf("%d of %d jobs failed, want 1 to 100", failed, len(ids))
			}
		})
	})

	t.Run("a healthy new agent quickly uses all its slots", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			a := b.connectAgent("x", 1000)
			for range 1000 {
				b.submitJob(model.Spec{})
			}
			startedCount := 0
			for range 5 {
				for _, d := range a.takeDispatches() {
					a.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}}, wire.Message{Start: &wire.AttemptStarted{Job: d.Job, Fence: d.Fence}})
					startedCount++
				}
				synctest.Wait()
			}
			if startedCount < 1000 {
				t.Errorf("%d jobs started, want at least 1000", startedCount)
			}
		})
	})

	t.Run("a busy agent can return queued jobs without a backoff", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			a := b.connectAgent("x", 4)
			b.submitJob(model.Spec{})
			a.acceptOnlyDispatch()
			b.advanceClock(6 * time.Second) // a heartbeat reports the job as running
			for range 9 {
				b.submitJob(model.Spec{})
			}
			for range 5 {
				for _, d := range a.takeDispatches() {
					a.sendMessages(wire.Message{Ack: &wire.Ack{Job: d.Job, Fence: d.Fence}}, wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
				}
				b.advanceClock(time.Second)
			}
			if l, _ := b.scheduler.AgentLoad("x"); l.Backoff != nil {
				t.Errorf("got %+v", l.Backoff)
			}
		})
	})

	t.Run("a job that an agent did not accept is offered to another agent first", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			bad := b.connectAgent("bad", 10)
			id := b.submitJob(model.Spec{})
			bad.takeInbox()
			good := b.connectAgent("good", 1)
			b.advanceClock(11 * time.Second)
			if d := good.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})
}
