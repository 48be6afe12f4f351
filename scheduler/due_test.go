package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestDueAndExpiringJobs(t *testing.T) {
	t.Parallel()
	t.Run("a delayed job starts when its time has come", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			b.connectAgent("x", 10)
			later := b.submitJob(job.Spec{RunAt: job.TimeOf(time.Now().Add(10 * time.Second))})
			sooner := b.submitJob(job.Spec{RunAt: job.TimeOf(time.Now().Add(5 * time.Second))})
			b.advanceClock(5*time.Second - time.Millisecond)
			b.wantJobState(sooner, job.Scheduled)
			b.advanceClock(time.Millisecond)
			b.wantJobState(sooner, job.Dispatched)
			b.wantJobState(later, job.Scheduled)
			b.advanceClock(5 * time.Second)
			b.wantJobState(later, job.Dispatched)
		})
	})

	t.Run("many that are due at once all become ready", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			at := job.TimeOf(time.Now().Add(time.Second))
			batch := make([]command.Command, 600)
			for range 20 {
				for i := range batch {
					batch[i] = &command.Submit{Spec: specWithTestDefaults(job.Spec{RunAt: at})}
				}
				b.mustApply(batch...)
			}
			b.advanceClock(2 * time.Second)
			if q, err := b.machine.Queue("default"); err != nil || q.CountsByState[job.Pending] != 12_000 {
				t.Errorf("got %v, %v", q.CountsByState, err)
			}
		})
	})

	t.Run("a job that nobody started in time expires", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			id := b.submitJob(job.Spec{ExpiresAt: job.TimeOf(time.Now().Add(10 * time.Second))})
			b.advanceClock(9 * time.Second)
			b.wantJobState(id, job.Pending)
			b.advanceClock(time.Second)
			b.wantJobState(id, job.Expired)
		})
	})

	t.Run("a delayed job expires too", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			b.mustApply(&command.SetQueue{Queue: "default", Paused: true})
			id := b.submitJob(job.Spec{RunAt: job.TimeOf(time.Now().Add(5 * time.Second)), ExpiresAt: job.TimeOf(time.Now().Add(10 * time.Second))})
			b.advanceClock(10 * time.Second)
			b.wantJobState(id, job.Expired)
		})
	})

	t.Run("one that was started once does not expire between two attempts", func(t *testing.T) {
		runWithHarness(t, Config{}, func(b *harness) {
			x := b.connectAgent("x", 1)
			id := b.submitJob(job.Spec{
				ExpiresAt: job.TimeOf(time.Now().Add(10 * time.Second)), Retry: job.Retry{Initial: job.Minute, NoJitter: true},
			})
			x.sendResult(x.acceptOnlyDispatch(), "failed", nil)
			b.advanceClock(30 * time.Second)
			b.wantJobState(id, job.Scheduled)
			b.advanceClock(31 * time.Second)
			b.wantJobState(id, job.Dispatched)
		})
	})
}
