package scheduler

import (
	"context"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

func TestPollingAWaitWritesNothing(t *testing.T) {
	t.Parallel()
	runWithHarness(t, Config{}, func(h *harness) {
		a := h.connectAgent("x", 1)
		id := h.submitJob(model.Spec{MaxAttempts: 5})
		d := a.acceptOnlyDispatch()
		proposed := 0
		h.setProposeHook(func(items []command.Item) error {
			for _, it := range items {
				if it.Command.Kind() == command.KindSaveStep {
					proposed++
				}
			}
			return nil
		})
		poll := func() {
			a.sendMessages(wire.Message{Step: &wire.Step{Job: id, Fence: d.Fence, Name: "w", Wait: &wire.StepWait{Signal: "go"}}})
			h.advanceClock(100 * time.Millisecond)
		}
		for range 5 {
			poll()
		}
		h.mustApply(&command.SignalJob{Job: id, Name: "go", Payload: job.JSON("1")})
		for range 5 {
			poll()
		}
		if steps := h.getJob(id).Steps; proposed != 2 || steps.Finished("w") == nil {
			t.Errorf("got %d proposals and steps %+v; want one proposal to start the wait and one to end it", proposed, steps)
		}
	})
}

// singleJobStore is a reportStore that contains one job.
type singleJobStore struct {
	row *model.Job
}

func (s singleJobStore) Job(context.Context, job.ID) (*model.Job, error) { return s.row, nil }

// Agents do not suspend a job whose wait is about to end, so a deadline would make them poll forever.
func TestWaitWhoseSignalIsWithheldAfterRestoreHasNoDeadline(t *testing.T) {
	t.Parallel()
	row := &model.Job{State: job.Running, Steps: &job.Steps{
		Waits:   []job.StepWait{{Step: "w", Signal: "go", Until: 2}},
		Signals: []job.Signal{{Name: "go", At: 1}},
	}}
	buf := &reportProposer{store: singleJobStore{row: row}, restoreIndex: 10}
	ack, mayEnd := buf.storedWaitAck(&wire.Step{Fence: 9, Name: "w", Wait: &wire.StepWait{Signal: "go"}})
	if !ack.Pending || ack.RemainingMillis != 0 || mayEnd {
		t.Errorf("got %+v and mayEnd %t, want a pending wait that has no deadline and needs no proposal", ack, mayEnd)
	}
	if _, mayEnd := buf.storedWaitAck(&wire.Step{Fence: 11, Name: "w", Wait: &wire.StepWait{Signal: "go"}}); !mayEnd {
		t.Error("the wait cannot end in an attempt that started after the restore")
	}
}

func (singleJobStore) Now() job.Time { return job.TimeOf(time.Now()) }

func (singleJobStore) JobStep(_ context.Context, j *model.Job, name string) (*job.Step, error) {
	return j.Steps.Finished(name), nil
}
