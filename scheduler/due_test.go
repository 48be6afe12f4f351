package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestDueAndExpiringJobs(t *testing.T) {
	t.Parallel()
	t.Run("a delayed job is dispatched when it is due", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.connectAgent("x", 10)
			later := h.submitJob(model.Spec{RunAt: job.TimeOf(time.Now().Add(10 * time.Second))})
			sooner := h.submitJob(model.Spec{RunAt: job.TimeOf(time.Now().Add(5 * time.Second))})
			h.advanceClock(5*time.Second - time.Millisecond)
			h.wantJobState(sooner, job.Scheduled)
			h.advanceClock(time.Millisecond)
			h.wantJobState(sooner, job.Dispatched)
			h.wantJobState(later, job.Scheduled)
			h.advanceClock(5 * time.Second)
			h.wantJobState(later, job.Dispatched)
		})
	})

	t.Run("many jobs due at the same time all become ready", func(t *testing.T) {
		testenv.SkipIfShort(t)
		runWithHarness(t, Config{}, func(h *harness) {
			at := job.TimeOf(time.Now().Add(time.Second))
			batch := make([]command.Command, 600)
			for range 20 {
				for i := range batch {
					batch[i] = &command.Submit{Spec: specWithTestDefaults(model.Spec{RunAt: at})}
				}
				h.mustApply(batch...)
			}
			h.advanceClock(2 * time.Second)
			if q, err := h.machine.Queue("default"); err != nil || q.CountsByState[job.Pending] != 12_000 {
				t.Errorf("got counts %v and error %v, want 12000 pending jobs", q.CountsByState, err)
			}
		})
	})

	t.Run("a job that does not start in time expires", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			id := h.submitJob(model.Spec{ExpiresAt: job.TimeOf(time.Now().Add(10 * time.Second))})
			h.advanceClock(9 * time.Second)
			h.wantJobState(id, job.Pending)
			h.advanceClock(time.Second)
			h.wantJobState(id, job.Expired)
		})
	})

	t.Run("a delayed job expires", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			h.mustApply(&command.PauseQueue{Queue: "default", Paused: true})
			id := h.submitJob(model.Spec{RunAt: job.TimeOf(time.Now().Add(5 * time.Second)), ExpiresAt: job.TimeOf(time.Now().Add(10 * time.Second))})
			h.advanceClock(10 * time.Second)
			h.wantJobState(id, job.Expired)
		})
	})

	t.Run("a job that has started does not expire between attempts", func(t *testing.T) {
		runWithHarness(t, Config{}, func(h *harness) {
			a := h.connectAgent("x", 1)
			id := h.submitJob(model.Spec{
				ExpiresAt: job.TimeOf(time.Now().Add(10 * time.Second)), Retry: job.Retry{Initial: job.Minute, NoJitter: true},
			})
			a.sendResult(a.acceptOnlyDispatch(), "failed", nil)
			h.advanceClock(30 * time.Second)
			h.wantJobState(id, job.Scheduled)
			h.advanceClock(31 * time.Second)
			h.wantJobState(id, job.Dispatched)
		})
	})
}
