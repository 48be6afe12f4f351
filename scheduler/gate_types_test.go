package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestPausedType(t *testing.T) {
	t.Parallel()
	runTest(t, Config{}, func(b *harness) {
		x := b.connectAgent("x", 4)
		x.hello.Capabilities = append(x.hello.Capabilities, job.Capability{Type: "walk"})
		x.disconnect()
		x.connect()
		b.propose(t.Context(), command.Item{Actor: "ci", Command: &command.PauseType{Name: "work", Paused: true, Reason: "moving"}})
		b.advance(time.Second)
		id := b.submit(job.Spec{})
		b.wantState(b.submit(job.Spec{Type: "walk"}), job.Dispatched) // nobody else is held up
		b.wantState(id, job.Pending)
		reasons, err := b.scheduler.Explain(t.Context(), id)
		want := "type work is paused since " + b.machine.Type("work").PausedAt.String() + " by ci: moving"
		if err != nil || len(reasons) != 1 || reasons[0].Kind != TypePaused || reasons[0].Text != want {
			t.Errorf("%+v, %v", reasons, err)
		}
		b.restartTerm() // whoever leads next knows it
		x.announce()
		b.advance(time.Second)
		b.wantState(id, job.Pending)
		b.mustApply(&command.PauseType{Name: "work"})
		b.wantState(id, job.Dispatched)

		b.mustApply(&command.PauseType{Name: "work", Paused: true})
		id = b.submit(job.Spec{})
		b.wantState(id, job.Pending)
		b.mustApply(&command.DeleteType{Name: "work"})
		b.wantState(id, job.Dispatched)
	})
}

func TestPausedJob(t *testing.T) {
	t.Parallel()
	runTest(t, Config{}, func(b *harness) {
		first, second := b.submit(job.Spec{}), b.submit(job.Spec{})
		b.mustApply(&command.PauseJob{Job: first, Paused: true, Until: job.TimeOf(time.Now().Add(time.Hour))})
		x := b.connectAgent("x", 1)
		d := x.acceptOne()
		if d.Job != second {
			t.Errorf("job %d was dispatched", d.Job)
		}
		x.complete(d)
		b.advance(59 * time.Minute)
		b.wantState(first, job.Scheduled)
		b.restartTerm()
		x.announce()
		b.advance(time.Minute + time.Second)
		b.wantState(first, job.Dispatched)
	})
}
