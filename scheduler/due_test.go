package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestDue(t *testing.T) {
	t.Parallel()
	t.Run("a delayed job starts when its time has come", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			b.agent("x", 10)
			later := b.submit(job.Spec{RunAt: job.TimeOf(time.Now().Add(10 * time.Second))})
			sooner := b.submit(job.Spec{RunAt: job.TimeOf(time.Now().Add(5 * time.Second))})
			b.pass(5*time.Second - time.Millisecond)
			b.is(sooner, job.Scheduled)
			b.pass(time.Millisecond)
			b.is(sooner, job.Dispatched)
			b.is(later, job.Scheduled)
			b.pass(5 * time.Second)
			b.is(later, job.Dispatched)
		})
	})

	t.Run("many that are due at once all become ready", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			at := job.TimeOf(time.Now().Add(time.Second))
			batch := make([]command.Command, 600)
			for range 20 {
				for i := range batch {
					batch[i] = &command.Submit{Spec: normal(job.Spec{RunAt: at})}
				}
				b.record(batch...)
			}
			b.pass(2 * time.Second)
			if q, err := b.machine.Queue("default"); err != nil || q.Counts[job.Pending] != 12_000 {
				t.Errorf("got %v, %v", q.Counts, err)
			}
		})
	})

	t.Run("a job that nobody started in time expires", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			id := b.submit(job.Spec{ExpiresAt: job.TimeOf(time.Now().Add(10 * time.Second))})
			b.pass(9 * time.Second)
			b.is(id, job.Pending)
			b.pass(time.Second)
			b.is(id, job.Expired)
		})
	})

	t.Run("a delayed job expires too", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			b.record(&command.SetQueue{Queue: "default", Paused: true})
			id := b.submit(job.Spec{RunAt: job.TimeOf(time.Now().Add(5 * time.Second)), ExpiresAt: job.TimeOf(time.Now().Add(10 * time.Second))})
			b.pass(10 * time.Second)
			b.is(id, job.Expired)
		})
	})

	t.Run("one that was started once does not expire between two attempts", func(t *testing.T) {
		play(t, Config{}, func(b *bundle) {
			x := b.agent("x", 1)
			id := b.submit(job.Spec{
				ExpiresAt: job.TimeOf(time.Now().Add(10 * time.Second)), Retry: job.Retry{Initial: job.Minute, NoJitter: true},
			})
			x.result(x.take(), "failed", nil)
			b.pass(30 * time.Second)
			b.is(id, job.Scheduled)
			b.pass(31 * time.Second)
			b.is(id, job.Dispatched)
		})
	})
}
