package stepapi

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// read returns a page of the job's steps, or of the outcomes of a map.
func (s *Session) read(ctx context.Context, req *wire.Step, ack *wire.StepAck) error {
	ack.Page = &wire.StepPage{Offset: req.Read.Offset}

	var step *job.Step
	var readErr error
	j, err := s.loadWhen(ctx, req, func(j *model.Job) bool {
		if req.Name == "" {
			return j.Steps.FinishedCount() > req.Read.Offset
		}
		step, readErr = s.Machine.Query().JobStep(ctx, j, req.Name)
		isFinished := step != nil && step.Number > 0
		return isFinished || readErr != nil
	})
	if err := cmp.Or(err, readErr); err != nil {
		return err
	}
	return s.fillPage(ctx, j, step, ack.Page)
}

// fillPage reads the children of a finished step, or the job's steps if step is nil.
func (s *Session) fillPage(ctx context.Context, j *model.Job, step *job.Step, page *wire.StepPage) error {
	if !chanutil.Acquire(ctx, s.readers) {
		return ctx.Err()
	}
	defer func() { <-s.readers }()

	if step == nil {
		steps, err := s.Machine.Query().JobSteps(ctx, j, page.Offset, maxPageEntries)
		for i := range steps {
			page.Outcomes = append(page.Outcomes, wire.CompletedStepOf(&steps[i]))
		}
		return err
	}

	isFinishedMap := step.Kind == job.StepMap && step.Children.Completed+step.Children.Failed >= step.Children.Count
	if !isFinishedMap {
		return job.Errorf(job.Invalid, "invalid_step", "step %q is not a map whose children have all finished", step.Name)
	}

	limit := min(maxPageEntries, max(0, step.Children.Count-page.Offset))
	children, err := s.Machine.Query().JobChildren(ctx, j.ID, step.Name, page.Offset, limit)
	for _, child := range children {
		page.Outcomes = append(page.Outcomes, wire.CompletedStep{
			Child:  child.ID,
			Index:  child.Index,
			Result: child.Result,
			Binary: child.Binary,
			Error:  wire.FailureOf(child.Error),
		})
	}
	return err
}
