package schedules

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/leader"
)

func TestTickWaitsForAnUnreadableWorkflow(t *testing.T) {
	runTest(t, func(h *harness) {
		h.stopTerm()
		repairedAt := time.Now().Add(10*time.Second + time.Millisecond)
		h.service.newRunSpec = func(_ context.Context, _, workflow string, _ job.JSON) (*model.RunSpec, error) {
			if time.Now().Before(repairedAt) {
				return nil, &leader.ReadError{Err: errors.New("disk I/O error")}
			}
			return &model.RunSpec{Workflow: workflow, Version: 1}, nil
		}
		h.startTerm()
		h.applyCommands(&command.SetWorkflow{Name: "w", Source: []byte("workflow: w")})
		row := h.putSchedule("s", "@every 10s", func(*model.ScheduleSpec) {})
		spec := row.ScheduleSpec
		spec.Template = model.Template{}
		spec.Workflow = "w"
		h.applyCommands(&command.SetSchedule{Name: "s", ExpectedRev: row.Rev, Spec: spec})

		h.advanceClock(15 * time.Second)
		h.wantTickHistory("s", "fired 00:00:10")
	})
}

func TestUnreadableJobIsNotCancelled(t *testing.T) {
	runTest(t, func(h *harness) {
		h.putSchedule("s", "@every 10s", func(*model.ScheduleSpec) {})
		h.advanceClock(10 * time.Second)
		cancel := &command.Cancel{Job: h.firstPendingJob()}
		h.stopTerm()
		term := h.service.newTerm(1)

		repair := h.FailReads("jobs")
		if c, _, err := term.cancelJobOrRunCommand(h.t.Context(), cancel); err == nil {
			h.t.Errorf("got the command %v for an unreadable job, want an error", c)
		}
		repair()
		if c, ok, err := term.cancelJobOrRunCommand(h.t.Context(), cancel); err != nil || !ok || c != cancel {
			h.t.Errorf("got %v, %t, %v after the repair, want the cancellation", c, ok, err)
		}
	})
}

func TestUnreadableWorkflowsDoNotDelayOtherSchedules(t *testing.T) {
	runTest(t, func(h *harness) {
		h.stopTerm()
		h.service.newRunSpec = func(context.Context, string, string, job.JSON) (*model.RunSpec, error) {
			return nil, &leader.ReadError{Err: errors.New("disk I/O error")}
		}
		h.applyCommands(&command.SetWorkflow{Name: "w", Source: []byte("workflow: w")})
		row := h.putSchedule("s", "@every 10s", func(*model.ScheduleSpec) {})
		spec := row.ScheduleSpec
		spec.Template = model.Template{}
		spec.Workflow = "w"
		h.applyCommands(&command.SetSchedule{Name: "s", ExpectedRev: row.Rev, Spec: spec})
		h.advanceClock(10 * time.Second)

		term := h.service.newTerm(1)
		term.queue.requeue([]*scheduleEntry{{key: row.Key()}}, h.Machine.Now())
		b, _ := term.nextTickBatch(h.t.Context(), h.Machine.Now())
		start := time.Now()
		term.commitBatch(h.t.Context(), b)
		if took := time.Since(start); took > 0 {
			h.t.Errorf("the loop that all schedules share was blocked for %s", took)
		}
		if e, wait := term.queue.popDue(h.Machine.Now()); e != nil || wait != 500*time.Millisecond {
			h.t.Errorf("the schedule is retried after %s, want 500ms", wait)
		}
	})
}
