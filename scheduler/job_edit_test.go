package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestEditedJobIsRescheduled(t *testing.T) {
	t.Parallel()
	set := func(b *harness, id job.ID, c job.Change) { b.mustApply(&command.SetJob{Job: id, Change: c}) }

	t.Run("in another queue it goes to the agents of that one", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			id := b.submitJob(job.Spec{})
			set(b, id, job.Change{Queue: "other"})
			if ds := b.connectAgent("a", 5).takeDispatches(); len(ds) > 0 {
				t.Errorf("the agent of its old queue got %+v", ds[0])
			}
			x := b.connectAgent("x", 5)
			x.hello.Queues = []string{"other"}
			x.connect()
			if d := x.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("got job %d", d.Job)
			}
		})
	})

	t.Run("its new priority counts", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			first, second, third := b.submitJob(job.Spec{}), b.submitJob(job.Spec{}), b.submitJob(job.Spec{})
			set(b, third, job.Change{Priority: new(9)})
			set(b, first, job.Change{Priority: new(1)})
			a := b.connectAgent("a", 1)
			for _, id := range []job.ID{third, second, first} {
				d := a.acceptOnlyDispatch()
				if d.Job != id {
					t.Fatalf("got job %d, want %d", d.Job, id)
				}
				time.Sleep(100 * time.Millisecond) // too slow for prefetch
				a.completeAttempt(d)
			}
		})
	})

	t.Run("it runs at its new time", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			later, now := b.submitJob(job.Spec{}), b.submitJob(job.Spec{RunAt: job.TimeOf(time.Now().Add(time.Hour))})
			set(b, later, job.Change{Delay: job.Duration(time.Minute / time.Millisecond)})
			set(b, now, job.Change{RunAt: 1})
			a := b.connectAgent("a", 5)
			if d := a.acceptOnlyDispatch(); d.Job != now {
				t.Errorf("got job %d", d.Job)
			}
			b.advanceClock(59 * time.Second)
			b.wantJobState(later, job.Scheduled)
			b.advanceClock(2 * time.Second)
			if d := a.acceptOnlyDispatch(); d.Job != later {
				t.Errorf("got job %d", d.Job)
			}
		})
	})

	t.Run("an agent that was chosen for its old queue does not get it", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			id := b.submitJob(job.Spec{})
			moved := false
			b.setProposeHook(func(items []command.Item) error {
				if _, ok := items[0].Command.(*command.Dispatch); !ok {
					return nil
				}
				// The job moves while the dispatch is on its way to the log.
				moved = true
				b.proposeHook = nil
				b.logMu.Unlock()
				defer b.logMu.Lock()
				_, err := b.propose(t.Context(), command.Item{Command: &command.SetJob{Job: id, Change: job.Change{Queue: "other"}}})
				return err
			})
			a := b.connectAgent("a", 5)
			if ds := a.takeDispatches(); len(ds) > 0 || !moved {
				t.Errorf("got %d jobs, moved %v", len(ds), moved)
			}
			b.wantJobState(id, job.Pending)
			x := b.connectAgent("x", 5)
			x.hello.Queues = []string{"other"}
			x.connect()
			if d := x.acceptOnlyDispatch(); d.Job != id {
				t.Errorf("got job %d", d.Job)
			}
		})
	})
}
