package workflow

import (
	"cmp"
	"math"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A child run whose rollback is incomplete fails its step with an error that nothing can handle, so
// the failure reaches the top-level run. Each execution on the way has the flag RollbackIncomplete.
//
// A retry of the top-level run follows these flags down and repeats the failed compensations. This
// is called recovery. It resumes no steps.

// isFailedRollback reports whether e, which may be nil, reports an incomplete rollback.
func isFailedRollback(e *job.RunError) bool {
	return e != nil && e.Kind == model.CompensationFailedErrorKind
}

// unreservedKind returns the error kind to record for a kind that a job or a fail step has chosen.
// Only the engine may report an incomplete rollback.
func unreservedKind(kind string) string {
	if kind == model.CompensationFailedErrorKind {
		return job.StepFailed.String()
	}
	return kind
}

// runsWorkflows reports whether s waits for a child workflow, directly or in its loop body.
func (s *step) runsWorkflows() bool {
	if body := s.loopBody(); body != nil {
		return body.recoveryStep != nil
	}
	return s.startsRuns()
}

// countIncompleteRollback counts an execution of s that ended with the given flags.
func (ev *evaluator) countIncompleteRollback(s *step, flags model.ResultFlags) {
	if flags.Has(model.RollbackIncomplete) {
		st := ev.mutableStep(s)
		st.IncompleteRollbacks++
		st.IncompleteRollbackOrder = ev.nextSequence()
	}
}

// clearIncompleteRollback removes the flag RollbackIncomplete from item n of s, together with extraFlags. If s
// is not a loop, pass zero for its latest execution.
//
// Call it when the child's rollback has completed, or when a compensation step takes over the child. In the
// second case, that step reports whether the rollback is still incomplete.
func (ev *evaluator) clearIncompleteRollback(s *step, n int64, extraFlags model.ResultFlags) {
	execution := *ev.recordedExecution(s, n)
	if !execution.Flags.Has(model.RollbackIncomplete) {
		return
	}

	execution.Flags &^= model.RollbackIncomplete | extraFlags
	st := ev.mutableStep(s)
	st.IncompleteRollbacks--
	if n > 0 {
		ev.putItem(s.id, n, execution)
	} else {
		st.Flags = execution.Flags
	}
}

// latestIncompleteRollback returns the step with an incomplete rollback that has the highest
// IncompleteRollbackOrder below the given one, or nil.
func (v *runView) latestIncompleteRollback(below int) (latest *step) {
	order := 0
	for s, st := range v.startedSteps {
		if st.IncompleteRollbacks > 0 && order < st.IncompleteRollbackOrder && st.IncompleteRollbackOrder < below {
			latest, order = s, st.IncompleteRollbackOrder
		}
	}
	return latest
}

// advanceRecovery performs the work of model.RunPhaseRecovering.
func (ev *evaluator) advanceRecovery() {
	if !ev.recoverChildren() {
		return
	}

	if ev.status.Recovery.ThenRollBack {
		ev.status.AdvancePhase(model.OnRollbackDue)
		ev.reopenFailedCompensations()
	} else {
		ev.endWork()
	}
	ev.status.Recovery = nil
}

// recoverChildren reopens the children whose rollback is incomplete, one at a time and latest first.
// It reports whether it has finished with all of them.
func (ev *evaluator) recoverChildren() bool {
	waiter := ev.def.recoveryStep
	if waiter == nil {
		return true
	}

	// The hidden recovery step has a state only while it waits for a reopened child. Until then, keep searching.
	for ev.stepState(waiter) == nil {
		next := *ev.status.Recovery
		s := ev.nextExecutionToRecover(&next)
		if s == nil {
			return true
		}
		if !ev.mayStart() {
			break
		}

		ev.status.Recovery = &next
		execution := ev.recordedExecution(s, next.Item)
		// If this run's own rollback follows, it reopens each child with uncompensated work anyway.
		leftToRollback := next.ThenRollBack && execution.Flags.Has(model.HasUncompensatedWork)
		if execution.Flags.Has(model.RollbackIncomplete) && !leftToRollback {
			st := ev.mutableStep(waiter)
			st.State = job.StepRunning
			st.StartedAt = ev.now
			st.IsCleanup = true
			ev.reopenChild(waiter, 0, execution.Child, model.RunRecover)
		}
	}
	return false
}

// nextExecutionToRecover moves cursor to the next execution whose rollback may be incomplete. It returns
// the execution's step, or nil if none is left.
func (v *runView) nextExecutionToRecover(cursor *model.RollbackRecovery) *step {
	below := math.MaxInt
	if cursor.Step != "" {
		s := v.def.ownStep(cursor.Step)
		if cursor.Item > 1 && v.stepState(s).IncompleteRollbacks > 0 {
			cursor.Item--
			return s
		}
		below = v.stepState(s).IncompleteRollbackOrder
	}

	// Start at the next step's last execution. The items of a compensation are numbered like those of the step
	// that it compensates.
	s := v.latestIncompleteRollback(below)
	switch {
	case s == nil:
	case s.loop == nil:
		cursor.Step, cursor.Item = s.id, 0
	case s.compensatedStep != nil:
		cursor.Step, cursor.Item = s.id, lastExecutionNumber(v.stepState(s.compensatedStep))
	default:
		cursor.Step, cursor.Item = s.id, lastExecutionNumber(v.stepState(s))
	}
	return s
}

// handleChildRecovered handles the result of the child run that recoverChildren has reopened.
func (ev *evaluator) handleChildRecovered(m *model.RunMessage) {
	ev.clearStep(ev.def.recoveryStep)
	s, item := ev.def.ownStep(ev.status.Recovery.Step), ev.status.Recovery.Item
	switch {
	case m.Flags.Has(model.RollbackIncomplete):
		cause := errorFromMessage(s, m)
		cause.Item = cmp.Or(cause.Item, item)
		ev.mutableStep(s).Error = TruncateError(cause)
	case m.Flags.Has(model.RolledBack): // a later retry must start a new child
		ev.clearIncompleteRollback(s, item, model.Resumable)
	default:
		ev.clearIncompleteRollback(s, item, 0)
	}
}
