package stepapi

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/wording"
)

// startChildren proposes the page in m if it is the next one, and reports the state of the step.
func (s *Session) startChildren(ctx context.Context, j *model.Job, m *wire.Step, ack *wire.StepAck) (err error) {
	if step := j.Steps.ChildStep(m.Name); step != nil && model.IgnoresInput(step, m.Digest) {
		return s.resumeRecorded(ctx, j, m, ack)
	}
	if err := s.reportChildren(ctx, j, m, ack); err != nil || !ack.Pending || ack.Digest != "" {
		return err
	}
	step, page := j.Steps.ChildStep(m.Name), m.Children
	begins := step == nil || step.Reopened
	if isNext := len(page.Jobs) > 0 && page.Offset == ack.Created || page.Count == 0 && begins; !isNext {
		return nil
	}
	by, c := access.Resolve(s.Machine, s.identity), startCommand(m)
	c.Children, err = s.admitPage(ctx, by, j, page)
	if err != nil {
		return err
	}
	if j.PinnedVersion != "" && page.Kind != job.StepDetach {
		pinChildren(j, c.Children, s.AgentsInNamespace(s.namespace))
	}
	if err := s.commitAs(ctx, by, c); err != nil {
		return err
	}
	j, err = s.load(ctx, m)
	if err != nil {
		return err
	}
	return s.reportChildren(ctx, j, m, ack)
}

// resumeRecorded resumes the children on record instead of the handler's, page by page.
func (s *Session) resumeRecorded(ctx context.Context, j *model.Job, m *wire.Step, ack *wire.StepAck) (err error) {
	step := j.Steps.ChildStep(m.Name)
	isIncomplete := func() bool { return step != nil && (step.Reopened || step.Children.Created < step.Children.Count) }
	for offset := -1; isIncomplete() && step.Children.Created > offset; step = j.Steps.ChildStep(m.Name) {
		offset = step.Children.Created
		c := startCommand(m)
		c.Offset = offset
		if err := s.commitAs(ctx, access.Resolve(s.Machine, s.identity), c); err != nil {
			return err
		}
		j, err = s.load(ctx, m)
		if err != nil {
			return err
		}
	}
	err = s.reportChildren(ctx, j, m, ack)
	// The agent counts its own children, so report all of them or none.
	ack.Created = m.Children.Count
	if isIncomplete() {
		ack.Created = 0
	}
	return err
}

// startCommand returns the command for m, without children.
func startCommand(m *wire.Step) *command.StartChildren {
	page := m.Children
	c := &command.StartChildren{
		Job:      m.Job,
		Fence:    m.Fence,
		Name:     m.Name,
		StepKind: page.Kind,
		Count:    page.Count,
		Digest:   m.Digest,
		Timeout:  job.Duration(page.TimeoutMillis),
		After:    m.After,
		Offset:   page.Offset,
	}
	for _, w := range page.Waits {
		c.Waits = append(c.Waits, waitOf(w))
	}
	return c
}

// reportChildren describes the stored state of a child step in ack.
func (s *Session) reportChildren(ctx context.Context, j *model.Job, m *wire.Step, ack *wire.StepAck) error {
	step := j.Steps.ChildStep(m.Name)
	if step == nil {
		err := s.reportOutcome(ctx, j, ack)
		ack.Pending = ack.Outcome == nil
		return err
	}
	if err := cmp.Or(wording.Error(model.CheckStepKind(m.Name, step.Kind, m.Children.Kind)), checkWithinLimits(step)); err != nil {
		return err
	}
	ack.Pending = true
	ack.Created = step.Children.Created
	if len(step.Waits) > 0 {
		ack.ReportPending(model.ChildStepDeadline(step), s.Machine.Now())
	}
	if !model.AcceptsInput(step, m.Digest) {
		ack.Digest = step.Digest
	}
	return nil
}

// checkWithinLimits rejects a step of a running job that was stopped because its results do not fit.
func checkWithinLimits(step *job.ChildStep) *job.Error {
	if step.State == job.ChildStepWaiting || step.Error == nil {
		return nil
	}
	return job.Errorf(job.TooLarge, step.Error.Kind, "%s", step.Error.Message)
}
