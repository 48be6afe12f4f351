package workflow

import (
	"strings"

	"github.com/orrery-io/orrery/api/job"
)

// undo begins to undo what was done, when the workflow wants that of a run that doesn't complete.
func (t *turn) undo() {
	if t.again {
		return // what has ended in this turn can be read in the next one
	}
	t.head.State = job.RunFinishing
	if t.d.fails == compensate || t.head.RollingBack {
		t.head.State = job.RunCompensating
	}
}

// compensating undoes the steps that were done, one after another, the last one first.
func (t *turn) compensating() {
	var next *step
	at := 0
	for _, s := range t.d.steps {
		if s.undo == nil {
			continue
		}
		if st := t.stands[s.undo.index]; st != nil {
			if !st.State.Ended() && s.loop != nil {
				t.fill(s.undo, st)
			}
			if !t.stands[s.undo.index].State.Ended() {
				return
			}
			continue
		}
		st := t.stands[s.index]
		if st == nil || st.EndOrder < at || st.State != job.StepCompleted && (st.Loop == nil || st.Loop.Completed == 0) {
			continue
		}
		next, at = s, st.EndOrder
	}
	if next != nil {
		if !t.full() {
			t.start(next.undo)
			if t.stands[next.undo.index].State.Ended() {
				t.compensating()
			}
		}
		return
	}
	t.undone()
}

// undone goes on when there is nothing left to undo, and says what could not be.
func (t *turn) undone() {
	var left []string
	var why *job.RunError
	for _, s := range t.d.steps {
		if st := t.stands[s.index]; s.undoes != nil && st != nil && st.State.Unsuccessful() {
			left = append(left, s.undoes.id)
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
			text += "; the run failed because of " + orWords(e.Step, "its workflow") + ": " + e.Message
		}
		t.head.Outcome = job.RunFailed
		t.head.Error = &job.RunError{Step: why.Step, Item: why.Item, Kind: "not_undone", Message: text}
	}
	if t.head.RollingBack || t.ranLast() {
		t.conclude(t.head.Outcome)
		return
	}
	t.head.State = job.RunFinishing
}

// ranLast reports whether what is done last was done already, as in a run that goes on to undo the rest.
func (t *turn) ranLast() bool {
	for _, s := range t.d.last.steps {
		if st := t.stands[s.index]; st != nil && st.State.Ended() {
			return true
		}
	}
	return false
}

// reopen has the run that did a step, or the item of the scope, go on.
func (t *turn) reopen(s *step, sc *scope, word job.RunMessageKind) {
	of := s
	if s.undoes != nil {
		of = s.undoes
	}
	run := t.stands[of.index].Run
	if sc.item != nil {
		run = 0
		if it := t.w.Item(of.id, sc.number()); it != nil {
			run = it.Child
		}
	}
	t.spend(0)
	t.out.Reopen = append(t.out.Reopen, Reopen{Step: s.id, Item: sc.number(), Run: run, Word: word})
}
