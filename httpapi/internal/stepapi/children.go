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

// startChildren serves a step that starts child jobs or runs, which the agent sends in pages. It proposes
// the page in req if it is the next one, and reports the state of the step in ack. Any other page changes
// nothing, and the agent learns from ack.Created where to continue.
func (s *Session) startChildren(ctx context.Context, j *model.Job, req *wire.Step, ack *wire.StepAck) (err error) {
	if step := j.Steps.ChildStep(req.Name); step != nil && model.IgnoresInput(step, req.Digest) {
		return s.resumeRecorded(ctx, j, req, ack)
	}

	if err := s.reportChildren(ctx, j, req, ack); err != nil {
		return err
	}
	inputChanged := ack.Digest != ""
	if !ack.Pending || inputChanged {
		return nil
	}

	step := j.Steps.ChildStep(req.Name)
	page := req.Children
	isNextPage := len(page.Jobs) > 0 && page.Offset == ack.Created
	startsEmptyStep := page.Count == 0 && (step == nil || step.Reopened)
	if !isNextPage && !startsEmptyStep {
		return nil
	}

	principal := access.Resolve(s.Machine, s.identity)
	cmd := startCommand(req)
	cmd.Children, err = s.admitPage(ctx, principal, j, page)
	if err != nil {
		return err
	}
	if j.PinnedVersion != "" && page.Kind != job.StepDetach {
		pinChildren(j, cmd.Children, s.AgentsInNamespace(s.namespace))
	}
	if err := s.commitAs(ctx, principal, cmd); err != nil {
		return err
	}

	j, err = s.load(ctx, req)
	if err != nil {
		return err
	}
	return s.reportChildren(ctx, j, req, ack)
}

// resumeRecorded serves a step that must reuse its recorded children, although the handler now passes other
// input. It ignores the children in req, and commits commands without children until the state machine
// has resumed all of the recorded ones.
func (s *Session) resumeRecorded(ctx context.Context, j *model.Job, req *wire.Step, ack *wire.StepAck) (err error) {
	step := j.Steps.ChildStep(req.Name)
	isIncomplete := func() bool { return step != nil && (step.Reopened || step.Children.Created < step.Children.Count) }
	offset := -1
	for isIncomplete() && step.Children.Created > offset { // stops if a command makes no progress
		offset = step.Children.Created
		cmd := startCommand(req)
		cmd.Offset = offset
		if err := s.commitAs(ctx, access.Resolve(s.Machine, s.identity), cmd); err != nil {
			return err
		}
		j, err = s.load(ctx, req)
		if err != nil {
			return err
		}
		step = j.Steps.ChildStep(req.Name)
	}

	err = s.reportChildren(ctx, j, req, ack)

	// The agent compares ack.Created with the number of children that the handler passed, which can differ
	// from the recorded number. Report all of the handler's children as created, or none of them.
	ack.Created = req.Children.Count
	if isIncomplete() {
		ack.Created = 0
	}
	return err
}

// startCommand returns the command for req, without children.
func startCommand(req *wire.Step) *command.StartChildren {
	page := req.Children
	cmd := &command.StartChildren{
		Job:      req.Job,
		Fence:    req.Fence,
		Name:     req.Name,
		StepKind: page.Kind,
		Count:    page.Count,
		Digest:   req.Digest,
		Timeout:  job.Duration(page.TimeoutMillis),
		After:    req.After,
		Offset:   page.Offset,
		Build:    req.Build,
	}
	for _, w := range page.Waits {
		cmd.Waits = append(cmd.Waits, waitOf(w))
	}
	return cmd
}

// reportChildren describes the stored state of a child step in ack. If the job holds no such step, the step
// has either finished, and ack gets its outcome, or not started yet. If the step was recorded with other
// input than that of req, ack.Digest is set.
func (s *Session) reportChildren(ctx context.Context, j *model.Job, req *wire.Step, ack *wire.StepAck) error {
	step := j.Steps.ChildStep(req.Name)
	if step == nil {
		err := s.reportOutcome(ctx, j, ack)
		ack.Pending = ack.Outcome == nil
		return err
	}
	kindErr := wording.Error(model.CheckStepKind(req.Name, step.Kind, req.Children.Kind))
	if err := cmp.Or(kindErr, checkWithinLimits(step)); err != nil {
		return err
	}

	ack.Pending = true
	ack.Created = step.Children.Created
	if len(step.Waits) > 0 {
		ack.ReportPending(model.ChildStepDeadline(step), s.Machine.Now())
	}
	if !model.AcceptsInput(step, req.Digest) {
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
