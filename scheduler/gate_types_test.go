package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestAPausedType(t *testing.T) {
	t.Parallel()
	play(t, Config{}, func(b *bundle) {
		x := b.agent("x", 4)
		x.hello.Capabilities = append(x.hello.Capabilities, job.Capability{Type: "walk"})
		x.drop()
		x.connect()
		b.propose(t.Context(), command.Item{Actor: "ci", Command: &command.PauseType{Name: "work", Paused: true, Reason: "moving"}})
		b.pass(time.Second)
		id := b.submit(job.Spec{})
		b.is(b.submit(job.Spec{Type: "walk"}), job.Dispatched) // nobody else is held up
		b.is(id, job.Pending)
		reasons, err := b.s.Explain(t.Context(), id)
		want := "type work is paused since " + b.machine.Type("work").PausedAt.String() + " by ci: moving"
		if err != nil || len(reasons) != 1 || reasons[0].Kind != TypePaused || reasons[0].Text != want {
			t.Errorf("%+v, %v", reasons, err)
		}
		b.leadAgain() // whoever leads next knows it
		x.up()
		b.pass(time.Second)
		b.is(id, job.Pending)
		b.record(&command.PauseType{Name: "work"})
		b.is(id, job.Dispatched)

		b.record(&command.PauseType{Name: "work", Paused: true})
		id = b.submit(job.Spec{})
		b.is(id, job.Pending)
		b.record(&command.DeleteType{Name: "work"})
		b.is(id, job.Dispatched)
	})
}

func TestAPausedJob(t *testing.T) {
	t.Parallel()
	play(t, Config{}, func(b *bundle) {
		first, second := b.submit(job.Spec{}), b.submit(job.Spec{})
		b.record(&command.PauseJob{Job: first, Paused: true, Until: job.TimeOf(time.Now().Add(time.Hour))})
		x := b.agent("x", 1)
		d := x.take()
		if d.Job != second {
			t.Errorf("job %d was dispatched", d.Job)
		}
		x.complete(d)
		b.pass(59 * time.Minute)
		b.is(first, job.Scheduled)
		b.leadAgain()
		x.up()
		b.pass(time.Minute + time.Second)
		b.is(first, job.Dispatched)
	})
}
