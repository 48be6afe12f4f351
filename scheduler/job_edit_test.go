package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestEditedJobIsRescheduled(t *testing.T) {
	t.Parallel()
	set := func(h *harness, id job.ID, c job.JobChange) { h.mustApply(&command.EditJob{Job: id, Change: c}) }

	t.Run("a job moved to another queue goes to the agents of that queue", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			id := h.submitJob(model.Spec{})
			set(h, id, job.JobChange{Queue: "other"})
			if ds := h.connectAgent("a", 5).takeDispatches(); len(ds) > 0 {
				t.Errorf("agent of the old queue received %+v", ds[0])
			}
			x := h.connectAgent("x", 5)
			x.hello.Queues = []string{"other"}
			x.connect()
			if d := x.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})

	t.Run("a new priority takes effect", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			first, second, third := h.submitJob(model.Spec{}), h.submitJob(model.Spec{}), h.submitJob(model.Spec{})
			set(h, third, job.JobChange{Priority: new(9)})
			set(h, first, job.JobChange{Priority: new(1)})
			a := h.connectAgent("a", 1)
			for _, id := range []job.ID{third, second, first} {
				d := a.acceptOnlyDispatch()
				if d.Job != id {
					t.Fatalf("got job %d, want %d", d.Job, id)
				}
				time.Sleep(100 * time.Millisecond) // slow down each job, so that the leader does not dispatch the next job in advance
				a.completeAttempt(d)
			}
		})
	})

	t.Run("a job runs at its new time", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			later, now := h.submitJob(model.Spec{}), h.submitJob(model.Spec{RunAt: job.TimeOf(time.Now().Add(time.Hour))})
			set(h, later, job.JobChange{Delay: job.Duration(time.Minute / time.Millisecond)})
			set(h, now, job.JobChange{RunAt: 1})
			a := h.connectAgent("a", 5)
			if d := a.acceptOnlyDispatch(); d.Job != now {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
			h.advanceClock(59 * time.Second)
			h.wantJobState(later, job.Scheduled)
			h.advanceClock(2 * time.Second)
			if d := a.acceptOnlyDispatch(); d.Job != later {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})

	t.Run("an agent chosen for the old queue does not receive the job", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			id := h.submitJob(model.Spec{})
			moved := false
			h.setProposeHook(func(items []command.Item) error {
				if _, ok := items[0].Command.(*command.Dispatch); !ok {
					return nil
				}
				// Move the job while its dispatch is being proposed.
				moved = true
				h.proposeHook = nil
				h.logMu.Unlock()
				defer h.logMu.Lock()
				_, err := h.propose(t.Context(), command.Item{Command: &command.EditJob{Job: id, Change: job.JobChange{Queue: "other"}}})
				return err
			})
			a := h.connectAgent("a", 5)
			if ds := a.takeDispatches(); len(ds) > 0 || !moved {
				t.Errorf("got %d dispatches and moved = %v, want 0 and true", len(ds), moved)
			}
			h.wantJobState(id, job.Pending)
			x := h.connectAgent("x", 5)
			x.hello.Queues = []string{"other"}
			x.connect()
			if d := x.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("unexpected dispatch of job %d", d.Job)
			}
		})
	})
}
