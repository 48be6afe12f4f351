package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestPausedType(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 4)
		a.hello.Capabilities = append(a.hello.Capabilities, job.Capability{Type: "walk"})
		a.disconnect()
		a.connect()
		h.propose(t.Context(), command.Item{Actor: "ci", Command: &command.PauseJobType{Name: "work", Paused: true, Reason: "moving"}})
		h.advanceClock(time.Second)
		id := h.submitJob(model.Spec{})
		h.wantJobState(h.submitJob(model.Spec{Type: "walk"}), job.Dispatched) // other types are not blocked
		h.wantJobState(id, job.Pending)
		reasons, err := h.scheduler.Explain(h.t.Context(), id)
		want := "type work has been paused since " + h.machine.Type("work").PausedAt.String() + " by ci: moving"
		if err != nil || len(reasons) != 1 || reasons[0].Kind != api.ReasonTypePaused || reasons[0].Text != want {
			t.Errorf("Explain() = %+v, %v; want one TypePaused reason", reasons, err)
		}
		h.restartTerm() // the pause survives a leader change
		a.announceSession()
		h.advanceClock(time.Second)
		h.wantJobState(id, job.Pending)
		h.mustApply(&command.PauseJobType{Name: "work"})
		h.wantJobState(id, job.Dispatched)

		h.mustApply(&command.PauseJobType{Name: "work", Paused: true})
		id = h.submitJob(model.Spec{})
		h.wantJobState(id, job.Pending)
		h.mustApply(&command.DeleteJobType{Name: "work"})
		h.wantJobState(id, job.Dispatched)
	})
}

func TestPausedJob(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		first, second := h.submitJob(model.Spec{}), h.submitJob(model.Spec{})
		h.mustApply(&command.PauseJob{Job: first, Paused: true, Until: job.TimeOf(time.Now().Add(time.Hour))})
		a := h.connectAgent("x", 1)
		d := a.acceptOnlyDispatch()
		if d.Job != second {
			t.Errorf("got job %d, want the job that is not paused", d.Job)
		}
		a.completeAttempt(d)
		h.advanceClock(59 * time.Minute)
		h.wantJobState(first, job.Scheduled)
		h.restartTerm()
		a.announceSession()
		h.advanceClock(time.Minute + time.Second)
		h.wantJobState(first, job.Dispatched)
	})
}
