package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

func TestPausedType(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(b *harness) {
		x := b.connectAgent("x", 4)
		x.hello.Capabilities = append(x.hello.Capabilities, job.Capability{Type: "walk"})
		x.disconnect()
		x.connect()
		b.propose(t.Context(), command.Item{Actor: "ci", Command: &command.PauseType{Name: "work", Paused: true, Reason: "moving"}})
		b.advanceClock(time.Second)
		id := b.submitJob(job.Spec{})
		b.wantJobState(b.submitJob(job.Spec{Type: "walk"}), job.Dispatched) // nobody else is held up
		b.wantJobState(id, job.Pending)
		reasons, err := b.scheduler.Explain(t.Context(), id)
		want := "type work is paused since " + b.machine.Type("work").PausedAt.String() + " by ci: moving"
		if err != nil || len(reasons) != 1 || reasons[0].Kind != TypePaused || reasons[0].Text != want {
			t.Errorf("%+v, %v", reasons, err)
		}
		b.restartTerm() // whoever leads next knows it
		x.announceSession()
		b.advanceClock(time.Second)
		b.wantJobState(id, job.Pending)
		b.mustApply(&command.PauseType{Name: "work"})
		b.wantJobState(id, job.Dispatched)

		b.mustApply(&command.PauseType{Name: "work", Paused: true})
		id = b.submitJob(job.Spec{})
		b.wantJobState(id, job.Pending)
		b.mustApply(&command.DeleteType{Name: "work"})
		b.wantJobState(id, job.Dispatched)
	})
}

func TestPausedJob(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(b *harness) {
		first, second := b.submitJob(job.Spec{}), b.submitJob(job.Spec{})
		b.mustApply(&command.PauseJob{Job: first, Paused: true, Until: job.TimeOf(time.Now().Add(time.Hour))})
		x := b.connectAgent("x", 1)
		d := x.acceptOnlyDispatch()
		if d.Job != second {
			t.Errorf("job %d was dispatched", d.Job)
		}
		x.completeAttempt(d)
		b.advanceClock(59 * time.Minute)
		b.wantJobState(first, job.Scheduled)
		b.restartTerm()
		x.announceSession()
		b.advanceClock(time.Minute + time.Second)
		b.wantJobState(first, job.Dispatched)
	})
}
