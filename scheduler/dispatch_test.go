package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestDispatch(t *testing.T) {
	t.Parallel()
	t.Run("a job is dispatched to a free agent and completes", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			id := h.submitJob(model.Spec{Payload: job.JSON(`{"x":1}`), Metadata: job.LabelsOf(map[string]string{"k": "v"}), Tags: []string{"t"}})
			d := a.acceptOnlyDispatch()
			if d.Job != id || d.Attempt != 1 || string(d.Payload) != `{"x":1}` || d.Metadata["k"] != "v" || d.Fence == 0 {
				t.Errorf("got %+v", d)
			}
			h.wantJobState(id, job.Dispatched)
			a.completeAttempt(d)
			h.wantJobState(id, job.Completed)
		})
	})

	t.Run("a pending job is dispatched when an agent connects", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			id := h.submitJob(model.Spec{})
			h.wantJobState(id, job.Pending)
			if d := h.connectAgent("a", 1).acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})

	t.Run("jobs are dispatched by priority and then in submission order", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			var want []job.ID
			low, first, second, high := h.submitJob(model.Spec{Priority: 1}), h.submitJob(model.Spec{}), h.submitJob(model.Spec{}), h.submitJob(model.Spec{Priority: 9})
			want = append(want, high, first, second, low)
			for _, id := range want {
				time.Sleep(100 * time.Millisecond) // slow down each job, so that the leader does not dispatch the next job in advance
				a.completeAttempt(d)
				if d = a.acceptOnlyDispatch(); d.Job != id {
					t.Fatalf("got job %d, want %d", d.Job, id)
				}
			}
		})
	})

	t.Run("a result frees its slot before it is committed", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			next := h.submitJob(model.Spec{})
			a.completeAttempt(d)
			if d := a.acceptOnlyDispatch(); d.Job != next {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})

	t.Run("an agent prefetches short jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			time.Sleep(2 * time.Millisecond)
			for range 5 {
				h.submitJob(model.Spec{})
			}
			a.completeAttempt(d)
			if n := len(a.takeDispatches()); n != 5 {
				t.Errorf("got %d dispatches, want 5", n)
			}
		})
	})

	t.Run("jobs in a paused queue wait until it is resumed", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			h.mustApply(&command.PauseQueue{Queue: "default", Paused: true})
			id := h.submitJob(model.Spec{})
			h.wantJobState(id, job.Pending)
			h.mustApply(&command.PauseQueue{Queue: "default"})
			if d := a.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})

	t.Run("a paused queue that is deleted and recreated is not paused", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			h.mustApply(&command.PauseQueue{Queue: "default", Paused: true})
			h.mustApply(&command.DeleteQueue{Queue: "default"})
			id := h.submitJob(model.Spec{})
			if d := a.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})

	t.Run("a draining agent finishes its jobs and receives no new ones", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			h.submitJob(model.Spec{})
			d := a.acceptOnlyDispatch()
			a.sendMessages(wire.Message{Drain: &wire.Drain{}})
			id := h.submitJob(model.Spec{})
			h.wantJobState(id, job.Pending)
			a.completeAttempt(d)
			h.wantJobState(id, job.Pending)
			if row := h.machine.Agents()[0]; row.Status != job.AgentDraining {
				t.Errorf("agent status is %s, want draining", row.Status)
			}
		})
	})

	t.Run("an agent keeps draining after a leader change", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			a.sendMessages(wire.Message{Drain: &wire.Drain{}})
			h.restartTerm()
			a.announceSession()
			h.wantJobState(h.submitJob(model.Spec{}), job.Pending)
		})
	})

	t.Run("an agent that connects while draining receives no jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 5)
			a.hello.Draining = true
			a.connect()
			h.wantJobState(h.submitJob(model.Spec{}), job.Pending)
		})
	})

	t.Run("a cancelled pending job is not dispatched", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			id := h.submitJob(model.Spec{})
			h.mustApply(&command.Cancel{Job: id})
			a := h.connectAgent("a", 5)
			if ds := a.takeDispatches(); len(ds) > 0 {
				t.Errorf("got %+v", ds)
			}
			h.wantJobState(id, job.Cancelled)
		})
	})

	t.Run("a rejected proposal is retried", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			id := h.submitJob(model.Spec{})
			rejections := 0
			h.setProposeHook(func(items []command.Item) error {
				if _, ok := items[0].Command.(*command.Dispatch); ok && rejections < 3 {
					rejections++
					return &job.Error{Kind: job.Overloaded, Code: "overloaded", Message: "later"}
				}
				return nil
			})
			a := h.connectAgent("a", 5)
			h.advanceClock(time.Second)
			if d := a.acceptOnlyDispatch(); d.Job != id || rejections != 3 {
				t.Errorf("got job %d after %d rejections, want the submitted job after 3", d.Job, rejections)
			}
		})
	})
}

func TestAgentRejectsDispatch(t *testing.T) {
	t.Parallel()
	t.Run("another agent receives the job immediately", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 5)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			d := x.takeDispatches()[0]
			y := h.connectAgent("y", 1)
			x.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence, Reason: "no"}})
			if d := y.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
			if at := h.getJob(id).Attempts[0]; at.Outcome != job.OutcomeRevoked || at.Error.Message != "no" {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("the same agent receives the job again with exponential backoff", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{})
			for _, backOff := range []time.Duration{time.Second, 2 * time.Second, 4 * time.Second} {
				ds := x.takeDispatches()
				if len(ds) != 1 || ds[0].Job != id {
					t.Fatalf("before the backoff of %s: got %v, want one dispatch of the job", backOff, ds)
				}
				x.sendMessages(wire.Message{Reject: &wire.Reject{Job: id, Fence: ds[0].Fence}})
				h.advanceClock(backOff - 10*time.Millisecond)
				h.wantJobState(id, job.Pending)
				h.advanceClock(20 * time.Millisecond)
				h.wantJobState(id, job.Dispatched)
			}
		})
	})

	t.Run("the agent still receives other jobs", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			x := h.connectAgent("x", 1)
			h.submitJob(model.Spec{})
			d := x.takeDispatches()[0]
			x.sendMessages(wire.Message{Reject: &wire.Reject{Job: d.Job, Fence: d.Fence}})
			id := h.submitJob(model.Spec{})
			if d := x.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})
}

func TestAckTimeout(t *testing.T) {
	t.Parallel()
	t.Run("a dispatch that a live agent neither acknowledges nor lists is revoked", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			id := h.submitJob(model.Spec{})
			d := a.takeDispatches()[0]
			h.advanceClock(4 * time.Second)
			h.wantJobState(id, job.Dispatched)
			h.advanceClock(8 * time.Second)
			j := h.getJob(id)
			if at := j.Attempts[0]; at.Outcome != job.OutcomeRevoked || j.Failures != 0 || j.Lost != 0 {
				t.Errorf("got %+v", at)
			}
			dropped := false
			for _, m := range a.takeInbox() {
				dropped = dropped || m.Cancel != nil && m.Cancel.Revoked && m.Cancel.Fence == d.Fence
			}
			if !dropped {
				t.Error("agent received no drop order")
			}
		})
	})

	t.Run("an agent that lists the dispatch keeps it", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			id := h.submitJob(model.Spec{})
			a.holdAttempt(a.takeDispatches()[0])
			h.advanceClock(time.Minute)
			if j := h.getJob(id); len(j.Attempts) != 1 || !j.State.Active() {
				t.Errorf("got %s with %d attempts", j.State, len(j.Attempts))
			}
		})
	})

	t.Run("a dispatch to an unresponsive agent waits for the lease to expire", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			a.skipHeartbeats = true
			id := h.submitJob(model.Spec{})
			h.advanceClock(14 * time.Second)
			h.wantJobState(id, job.Dispatched)
			h.advanceClock(2 * time.Second)
			if at := h.wantJobState(id, job.Pending).Attempts[0]; at.Outcome != job.OutcomeLost {
				t.Errorf("got %+v", at)
			}
		})
	})

	t.Run("an at-most-once job fails because it may have started", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("a", 1)
			id := h.submitJob(model.Spec{MaxAttempts: 1})
			a.takeInbox()
			h.advanceClock(12 * time.Second)
			j := h.wantJobState(id, job.Failed)
			if j.Error.Kind != "lost" || len(j.Attempts) != 1 {
				t.Errorf("got %+v", j.Error)
			}
		})
	})
}
