package runs

import (
	"cmp"
	"encoding/json"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// NotifyStepEnded reports the outcome of j to its run, if j executes a workflow step and has just
// finished.
func (a *Inbox) NotifyStepEnded(old, j *model.Job) {
	if j.RunStep == nil || !j.State.Terminal() || old.State.Terminal() || j.RetriedAlone {
		return
	}
	m := StepEndedMessage(j)
	a.Append(j.RunStep.Run, m, stepEventDetail(m))
}

// StepEndedMessage returns the inbox message that reports a finished job's outcome to its run. j
// must be in a terminal state and have a RunStep.
func StepEndedMessage(j *model.Job) *model.RunMessage {
	msg := &model.RunMessage{
		Kind:  model.RunStepEnded,
		Step:  j.RunStep.Step,
		Item:  j.RunStep.Item,
		Job:   j.ID,
		State: job.StepFailed, // unless the job's state has its own equivalent below
	}

	switch j.State { //nolint:exhaustive // only terminal states occur here
	case job.Completed:
		msg.State = job.StepCompleted
		msg.Payload = StepOutput(j)
		if j.ResultDiscarded || len(msg.Payload) > job.MaxStepOutputBytes {
			msg.Payload = nil
			msg.OutputOmitted = true
		}
	case job.Cancelled:
		msg.State = job.StepCancelled
	case job.TimedOut:
		msg.State = job.StepTimedOut
	}
	if msg.State != job.StepCompleted {
		describeFailure(msg, j)
	}

	if j.Warning != "" {
		msg.Warnings = []model.RunWarning{{Step: msg.Step, Job: j.ID, Message: j.Warning}}
	}
	if hasDurableWork(j.Steps) {
		msg.Flags |= model.HasDurableWork
	}
	if msg.Item == 0 { // omit the summary of durable steps for a loop item, because a run may have a million items
		msg.JobSteps = model.SummarizeSteps(j.Steps)
	}
	return msg
}

// describeFailure adds the error of j, which did not complete, to the message that reports its outcome.
func describeFailure(msg *model.RunMessage, j *model.Job) {
	msg.Error = &job.RunError{
		Kind:    j.State.String(),
		Message: cmp.Or(j.CancelReason, fact.StepJobFinished.Text(j.ID, j.State)),
	}
	if j.Error != nil && j.State != job.Cancelled {
		msg.Error = &job.RunError{
			Kind:       j.Error.Kind,
			BaseKinds:  j.Error.BaseKinds,
			Message:    record.TruncateEventDetail(j.Error.Message),
			ExitCode:   j.Error.ExitCodeOrZero(),
			HTTPStatus: j.Error.HTTPStatus,
		}
	}
	if !j.EverStarted() {
		msg.Flags = model.JobNeverStarted
	}

	// An unreachable agent fails the step, even if the job was cancelled. If the job had already started, its work
	// may have had an effect, so the agent is reported as lost instead.
	if j.Error != nil && j.Error.Kind == model.AgentUnreachableErrorKind {
		msg.State = job.StepFailed
		msg.Error.Kind = model.AgentUnreachableErrorKind
		if j.EverStarted() {
			msg.Error.Kind = model.AgentLostErrorKind
		}
	}
	if j.Error != nil && j.Error.Kind == model.AgentUnsuitableErrorKind {
		msg.State = job.StepFailed
		msg.Error.Kind = model.AgentUnsuitableErrorKind
	}

	msg.Error.Step = j.RunStep.Step
	msg.Error.Item = j.RunStep.Item
}

// hasDurableWork reports whether a job with the steps s, which may be nil, may have completed more than sleeps and
// waits. Every child counts, because even a failed child may have completed steps of its own. Steps that are
// outside the job's row, or were discarded by a continuation, are not examined and are assumed to count.
func hasDurableWork(s *job.Steps) bool {
	if s == nil {
		return false
	}

	didWork := func(step job.Step) bool {
		if step.Children != nil && step.Children.Stored > 0 {
			return true
		}
		return step.Error == nil && step.Kind != job.StepSleep && step.Kind != job.StepSignal
	}
	hasChildren := func(step job.ChildStep) bool { return step.Children.Stored > 0 }
	return s.More > 0 || s.Continuations > 0 ||
		slices.ContainsFunc(s.Done, didWork) || slices.ContainsFunc(s.ChildSteps, hasChildren)
}

// StepOutput returns the result of j as the output of a step.
func StepOutput(j *model.Job) job.JSON {
	if len(j.ResultBytes) == 0 {
		return j.Result
	}
	text, err := json.Marshal(j.ResultBytes) // binary results are base64-encoded, as in the API
	if err != nil {
		return nil
	}
	return text
}

func stepEventDetail(m *model.RunMessage) string {
	if m.Item > 0 {
		return fact.ItemEnded.Text(m.Item, m.Step, m.State)
	}
	return stepLabel(m.Step) + " " + m.State.String()
}

// stepLabel identifies a step in the detail of an event.
func stepLabel(id string) string {
	if id == model.RecoveryStepID {
		return fact.RecoveryStep.Text()
	}
	return id
}
