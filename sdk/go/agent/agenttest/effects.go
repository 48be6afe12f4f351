package agenttest

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// A step that did not complete had no effect only if each of its attempts ended in a permanent error or a snooze.
// This file applies that rule to functions and children.

// inconclusiveKinds holds the kinds of errors that can follow work, even if they are permanent.
var inconclusiveKinds = []string{"timeout", "bad_result", job.StepCancelledKind, job.DivergedKind, job.ResultDiscardedCode}

// isConclusive reports whether a failure shows that its attempt had no effect.
func isConclusive(failure *wire.Failure) bool {
	return failure.Permanent && !slices.Contains(inconclusiveKinds, failure.Kind)
}

// noteReport records how a call of the step's function has ended.
func (s *step) noteReport(msg *wire.Step) {
	wasIdle := msg.Error != nil && msg.Error.Kind == job.StepCancelledKind && s.saga.Name != "" && !s.saga.isCalling
	if msg.Error != nil && msg.SnoozeMillis == 0 && !isConclusive(msg.Error) && !wasIdle {
		s.mayHaveWorked = s.mayHaveWorked || s.kind == job.StepFunction
	}
	s.saga.isCalling = false
}

// hasCompleted reports whether the step has succeeded through its function or its children, and not through a timer or signal.
func (s *step) hasCompleted() bool {
	hasSucceeded := s.outcome != nil && s.outcome.Error == nil
	return s.saga.hasReturned() || hasSucceeded && (s.kind == job.StepFunction || s.hasCompletedChild())
}

func (s *step) hasCompletedChild() bool {
	return slices.ContainsFunc(s.children, func(child *simJob) bool { return child.result != nil && child.result.Outcome == "completed" })
}

// stands reports whether some work of the step is done, and has not been undone.
func (s *step) stands() bool {
	return !s.saga.NoEffect && !s.saga.isUndone && (s.hasCompleted() || s.hasCompletedChild())
}

// isUnknown reports whether the step may have done work that it has not reported, and that has not been undone.
func (s *step) isUnknown() bool {
	return !s.saga.NoEffect && !s.saga.isUndone && !s.hasCompleted() && (s.mayHaveWorked || s.saga.isCalling)
}

// resultOmitsWork reports whether a compensation built from the step's result would hide an unknown child of a settled map.
func (s *step) resultOmitsWork() bool {
	hasFailed := s.outcome != nil && s.outcome.Error != nil
	return hasFailed && s.mayHaveWorked && s.saga.Job == nil
}

// sagaSteps names the matching steps of the job's blocks, in the order in which they began.
func (j *simJob) sagaSteps(matches func(*step) bool) (names []string) {
	for _, s := range j.begun {
		if s.saga.Name != "" && matches(s) {
			names = append(names, s.name)
		}
	}
	return names
}

// isUnsettled reports whether a block is unfinished, one has finished and stands, or a step has an unknown outcome.
func (j *simJob) isUnsettled() bool {
	isUnsettled := func(s *step) bool { return s.isUnknown() || s.saga.isFinal && s.stands() }
	return j.continuedUnsettled || len(j.sagas.steps) > 0 || slices.ContainsFunc(j.begun, isUnsettled)
}

// hasUnknownEffect reports whether a finished child may have done work that it has neither completed nor undone.
func (j *simJob) hasUnknownEffect() bool {
	failure := j.result.Error
	switch {
	case j.result.Outcome == "completed":
		return false
	case j.isUnsettled():
		return true
	case j.endedByRollback:
		return false
	case j.result.Outcome == "cancelled":
		return len(j.endedSteps)+len(j.children) > 0 || j.dispatch.Checkpoint != nil
	case j.result.Outcome != "failed":
		return true
	}

	// The SDK reports an uncaught step error as permanent, and that step has been judged above.
	isCause := func(s *step) bool { return s.name == failure.Step && s.outcome != nil && s.outcome.Error != nil }
	isStepError := failure.Permanent && failure.Kind != job.DivergedKind && slices.ContainsFunc(j.begun, isCause)
	return !isStepError && !isConclusive(failure)
}
