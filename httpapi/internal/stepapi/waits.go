package stepapi

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func waitOf(w wire.StepWait) command.Wait {
	return command.Wait{Signal: w.Signal, Timeout: job.Duration(w.TimeoutMillis)}
}

// startWait registers a sleep or wait, unless it is already stored, and reports its state.
func (s *Session) startWait(ctx context.Context, j *model.Job, req *wire.Step, ack *wire.StepAck) (err error) {
	stored, ok := model.FindWait(j.Steps, req.Name)
	isStored := ok && stored.Retry == nil && stored.Signal == req.Wait.Signal
	if !isStored {
		cmd := &command.StartWait{
			Job:   req.Job,
			Fence: req.Fence,
			Name:  req.Name,
			After: req.After,
			Wait:  waitOf(*req.Wait),
			Build: req.Build,
		}
		if err := s.commit(ctx, cmd); err != nil {
			return err
		}
		j, err = s.load(ctx, req)
		if err != nil {
			return err
		}
	}

	if wait, ok := model.FindWait(j.Steps, req.Name); ok {
		ack.ReportPending(wait.Until, s.Machine.Now())
		return nil
	}
	return s.reportOutcome(ctx, j, ack)
}

// poll returns the outcomes that the agent does not have. It first ends the waits that
// are due. Only that writes to the log.
func (s *Session) poll(ctx context.Context, req *wire.Step, ack *wire.StepAck) error {
	poll := req.Poll
	j, err := s.loadWhen(ctx, req, func(j *model.Job) bool { return j.Steps.FinishedCount() >= poll.Seen })
	if err != nil {
		return err
	}
	for i := 0; j.Steps != nil && i < len(j.Steps.ChildSteps); i++ {
		if err := checkWithinLimits(&j.Steps.ChildSteps[i]); err != nil {
			return err
		}
	}

	cancels := poll.Cancel && j.CancellationUndelivered() && j.Steps.FinishedCount() == poll.Seen
	if cancels || len(model.DueWaits(j.Steps, poll.Waits, s.Machine.Now())) > 0 {
		cmd := &command.EndWaits{
			Job:    req.Job,
			Fence:  req.Fence,
			Seen:   poll.Seen,
			Waits:  poll.Waits,
			Cancel: poll.Cancel,
		}
		if err := s.commit(ctx, cmd); err != nil {
			return err
		}
		j, err = s.load(ctx, req)
		if err != nil {
			return err
		}
	}

	ack.CancelRequested = j.AwaitsHandlerStop()
	ack.Page = &wire.StepPage{Offset: poll.Seen}
	if j.Steps.FinishedCount() == poll.Seen {
		return nil
	}
	return s.fillPage(ctx, j, nil, ack.Page)
}
