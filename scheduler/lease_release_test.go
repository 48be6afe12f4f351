package scheduler

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

func TestReleaseSurvivesFailover(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{Lease: job.Hour})
		a.acceptOnlyDispatch()
		a.skipHeartbeats = true
		h.advanceClock(time.Minute)

		h.stopTerm()
		h.mustApply(&command.ReleaseJob{Job: id})
		h.startTerm()
		h.advanceClock(time.Second)
		h.wantJobState(id, job.Pending)
	})
}

func TestReleaseSparesAgentThatHasReturned(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{Lease: job.Hour})
		d := a.acceptOnlyDispatch()
		row, err := h.machine.Agent("x")
		if err != nil {
			t.Fatal(err)
		}

		// The session is open, but the row does not show it yet.
		h.mustApply(&command.EndAgentSession{AgentKey: "x", Session: row.Session, Status: job.AgentLost}, &command.ReleaseJob{Job: id})
		h.advanceClock(time.Second)

		// The row shows the session, but a new leader has not received it yet.
		h.mustApply(&command.SetAgent{Agent: *row})
		h.restartTerm()
		a.announceSession()

		a.completeAttempt(d)
		if j := h.wantJobState(id, job.Completed); len(j.Attempts) != 1 {
			t.Errorf("got %d attempts, want 1", len(j.Attempts))
		}
	})
}
