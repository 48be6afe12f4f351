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
func (s *Session) startWait(ctx context.Context, j *model.Job, m *wire.Step, ack *wire.StepAck) (err error) {
	if w, ok := model.FindWait(j.Steps, m.Name); !ok || w.Retry != nil || w.Signal != m.Wait.Signal {
		if err := s.commit(ctx, &command.StartWait{
			Job:   m.Job,
			Fence: m.Fence,
			Name:  m.Name,
			After: m.After,
			Wait:  waitOf(*m.Wait),
		}); err != nil {
			return err
		}
		j, err = s.load(ctx, m)
		if err != nil {
			return err
		}
	}
	if w, ok := model.FindWait(j.Steps, m.Name); ok {
		ack.ReportPending(w.Until, s.Machine.Now())
		return nil
	}
	return s.reportOutcome(ctx, j, ack)
}

// poll returns the outcomes that the agent does not have. It first ends the waits that
// are due. Only that writes to the log.
func (s *Session) poll(ctx context.Context, m *wire.Step, ack *wire.StepAck) error {
	p := m.Poll
	j, err := s.loadWhen(ctx, m, func(j *model.Job) bool { return j.Steps.FinishedCount() >= p.Seen })
	if err != nil {
		return err
	}
	for i := 0; j.Steps != nil && i < len(j.Steps.ChildSteps); i++ {
		if err := checkWithinLimits(&j.Steps.ChildSteps[i]); err != nil {
			return err
		}
	}
	cancels := p.Cancel && j.CancellationUndelivered() && j.Steps.FinishedCount() == p.Seen
	if cancels || len(model.DueWaits(j.Steps, p.Waits, s.Machine.Now())) > 0 {
		if err := s.commit(ctx, &command.EndWaits{
			Job:    m.Job,
			Fence:  m.Fence,
			Seen:   p.Seen,
			Waits:  p.Waits,
			Cancel: p.Cancel,
		}); err != nil {
			return err
		}
		j, err = s.load(ctx, m)
		if err != nil {
			return err
		}
	}
	ack.CancelRequested = j.CancellationUndelivered()
	ack.Page = &wire.StepPage{Offset: p.Seen}
	if j.Steps.FinishedCount() == p.Seen {
		return nil
	}
	return s.fillPage(ctx, j, nil, ack.Page)
}
