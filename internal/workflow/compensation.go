package workflow

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// startCompensation begins to undo what was done, when the workflow wants that of a run that doesn't complete.
func (t *evaluator) startCompensation() {
	if t.hasMore {
		return // what has ended in this turn can be read in the next one
	}
	t.status.State = job.RunFinishing
	if t.def.onFailure == compensateOnFailure || t.status.RollingBack {
		t.status.State = job.RunCompensating
	}
}

// runCompensation undoes the steps that were done, one after another, the last one first.
func (t *evaluator) runCompensation() {
	var next *step
	at := 0
	for _, s := range t.def.steps {
		if s.compensation == nil {
			continue
		}
		if st := t.stepStates[s.compensation.index]; st != nil {
			if !st.State.Ended() && s.loop != nil {
				t.advanceLoop(s.compensation, st)
			}
			if !t.stepStates[s.compensation.index].State.Ended() {
				return
			}
			continue
		}
		st := t.stepStates[s.index]
		if st == nil || st.EndOrder < at || st.State != job.StepCompleted && (st.Loop == nil || st.Loop.Completed == 0) {
			continue
		}
		next, at = s, st.EndOrder
	}
	if next != nil {
		if !t.atStartLimit() {
			t.startStep(next.compensation)
			if t.stepStates[next.compensation.index].State.Ended() {
				t.runCompensation()
			}
		}
		return
	}
	t.finishCompensation()
}

// finishCompensation goes on when there is nothing left to undo, and says what could not be.
func (t *evaluator) finishCompensation() {
	var uncompensated []string
	var runErr *job.RunError
	for _, s := range t.def.steps {
		if st := t.stepStates[s.index]; s.compensates != nil && st != nil && st.State.Unsuccessful() {
			uncompensated = append(uncompensated, s.compensates.id)
			runErr = st.Error
		}
	}
	switch e := t.status.Error; {
	case uncompensated == nil && e != nil && e.Kind == "not_undone": // it is now
		t.status.Error, t.status.Outcome = nil, job.RunCancelled
		if t.failedStep != nil {
			t.status.Error, t.status.Outcome = t.failedStep.Error, job.RunFailed
		}
	case uncompensated != nil:
		text := strings.Join(uncompensated, ", ") + " could not be undone: " + runErr.Message
		if e != nil {
			text += "; the run failed because of " + firstNonEmpty(e.Step, "its workflow") + ": " + e.Message
		}
		t.status.Outcome = job.RunFailed
		t.status.Error = &job.RunError{Step: runErr.Step, Item: runErr.Item, Kind: "not_undone", Message: text}
	}
	if t.status.RollingBack || t.ranFinally() {
		t.setFinalState(t.status.Outcome)
		return
	}
	t.status.State = job.RunFinishing
}

// ranFinally reports whether what is done last was done already, as in a run that goes on to undo the rest.
func (t *evaluator) ranFinally() bool {
	for _, s := range t.def.finally.steps {
		if st := t.stepStates[s.index]; st != nil && st.State.Ended() {
			return true
		}
	}
	return false
}

// reopenChildRun has the run that did a step, or the item of the scope, go on.
func (t *evaluator) reopenChildRun(s *step, sc *scope, kind job.RunMessageKind) {
	of := s
	if s.compensates != nil {
		of = s.compensates
	}
	run := t.stepStates[of.index].Run
	if sc.item != nil {
		run = 0
		if it := t.env.Item(of.id, sc.itemNumber()); it != nil {
			run = it.Child
		}
	}
	t.chargeStart(0)
	t.transition.Reopen = append(t.transition.Reopen, Reopen{Step: s.id, Item: sc.itemNumber(), Run: run, MessageKind: kind})
}
