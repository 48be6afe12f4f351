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
	t.head.State = job.RunFinishing
	if t.d.onFailure == compensateOnFailure || t.head.RollingBack {
		t.head.State = job.RunCompensating
	}
}

// runCompensation undoes the steps that were done, one after another, the last one first.
func (t *evaluator) runCompensation() {
	var next *step
	at := 0
	for _, s := range t.d.steps {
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
	var left []string
	var why *job.RunError
	for _, s := range t.d.steps {
		if st := t.stepStates[s.index]; s.compensates != nil && st != nil && st.State.Unsuccessful() {
			left = append(left, s.compensates.id)
			why = st.Error
		}
	}
	switch e := t.head.Error; {
	case left == nil && e != nil && e.Kind == "not_undone": // it is now
		t.head.Error, t.head.Outcome = nil, job.RunCancelled
		if t.cause != nil {
			t.head.Error, t.head.Outcome = t.cause.Error, job.RunFailed
		}
	case left != nil:
		text := strings.Join(left, ", ") + " could not be undone: " + why.Message
		if e != nil {
			text += "; the run failed because of " + joinWithOr(e.Step, "its workflow") + ": " + e.Message
		}
		t.head.Outcome = job.RunFailed
		t.head.Error = &job.RunError{Step: why.Step, Item: why.Item, Kind: "not_undone", Message: text}
	}
	if t.head.RollingBack || t.ranFinally() {
		t.setFinalState(t.head.Outcome)
		return
	}
	t.head.State = job.RunFinishing
}

// ranFinally reports whether what is done last was done already, as in a run that goes on to undo the rest.
func (t *evaluator) ranFinally() bool {
	for _, s := range t.d.finally.steps {
		if st := t.stepStates[s.index]; st != nil && st.State.Ended() {
			return true
		}
	}
	return false
}

// reopen has the run that did a step, or the item of the scope, go on.
func (t *evaluator) reopen(s *step, sc *scope, word job.RunMessageKind) {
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
	t.spend(0)
	t.out.Reopen = append(t.out.Reopen, Reopen{Step: s.id, Item: sc.itemNumber(), Run: run, Word: word})
}
