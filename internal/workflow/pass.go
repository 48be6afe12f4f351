package workflow

import (
	"github.com/orrery-io/orrery/api/job"
)

// begins reports whether a step, or items of it, may begin now, as far as the run and the groups around it go.
func (t *turn) begins(s *step) bool {
	switch {
	case s.undoes != nil:
		return t.head.State == job.RunCompensating
	case s.last:
		if t.head.State != job.RunFinishing {
			return false
		}
	case t.head.State != job.RunRunning || t.cause != nil && t.d.fails != carryOn:
		return false
	}
	for in := s.within; in != nil; in = in.within {
		if t.stands[in.index].Stopping != 0 {
			return false
		}
	}
	return t.closedAround(s) == nil
}

// pass looks at all steps in their order, those that are done last or the others: it begins what can begin, and
// ends groups whose steps have ended. It returns how many are still open.
func (t *turn) pass(last bool) (open int) {
	for _, v := range t.d.order {
		if v.last != last {
			continue
		}
		switch st := t.stands[v.index]; {
		case v.end:
			if st != nil && st.State == job.StepRunning {
				t.close(v.step)
			}
		case st == nil:
			t.arrive(v.step)
		case st.State == job.StepWaiting && t.comes() && t.closedAround(v.step) != nil:
			t.end(v.step, t.edit(v.step), job.StepCancelled, &job.RunError{Step: v.id, Kind: "stopped", Message: "another step has failed while it waited"})
		case v.loop != nil && !st.State.Ended():
			t.fill(v.step, st)
		}
	}
	list := &t.d.first
	if last {
		list = &t.d.last
	}
	for _, s := range list.steps {
		if st := t.stands[s.index]; st == nil && t.comes() || st != nil && !st.State.Ended() {
			open++
		}
	}
	return open
}

// arrive looks at a step that has not begun: it begins, is skipped, or waits for others.
func (t *turn) arrive(s *step) {
	if in := s.within; in != nil {
		st := t.stands[in.index]
		if st == nil || st.State != job.StepRunning || st.Branch > 0 && st.Branch != s.branch+1 {
			return // it isn't its turn, or never will be
		}
	}
	for _, need := range s.needs {
		st := t.stands[need.index]
		if st == nil || !st.State.Ended() {
			return
		}
		if why := st.Error; why != nil && (st.State == job.StepSkipped || st.State.Unsuccessful() && !need.goOn) && t.comes() {
			t.skip(s, "it needs "+need.id+", which "+became(st.State), &job.RunError{Step: why.Step, Kind: "needs", Message: "step \"" + need.id + "\" " + became(st.State)})
			return
		}
	}
	if !t.begins(s) {
		if in := t.closedAround(s); in != nil && t.comes() && t.head.State != job.RunPaused {
			t.skip(s, "another step of "+in.id+" has failed", &job.RunError{Step: in.id, Kind: "needs", Message: "another step of \"" + in.id + "\" has failed"})
			return
		}
		return
	}
	if t.full() {
		return
	}
	if s.cond != nil {
		yes, wrong := s.cond.yes(&scope{view: t.view})
		if wrong != nil {
			t.end(s, t.edit(s), job.StepFailed, &job.RunError{Step: s.id, Kind: expressionKind, Message: "if: " + wrong.text})
			return
		}
		if !yes {
			t.skip(s, "its condition does not hold: "+s.cond.short(), nil)
			return
		}
	}
	t.start(s)
}

// closedAround returns a group around a step in which nothing more begins; nil for none.
func (t *turn) closedAround(s *step) *step {
	for in := s.within; in != nil; in = in.within {
		if t.closed[in.index] && t.d.fails != carryOn {
			return in
		}
	}
	return nil
}

// comes reports whether the run will still get to steps that have not begun.
func (t *turn) comes() bool {
	return t.head.State == job.RunRunning && (t.cause == nil || t.d.fails == carryOn) || t.head.State == job.RunPaused || t.head.State == job.RunFinishing
}

func became(state job.RunStepState) string {
	switch state {
	case job.StepSkipped:
		return "was skipped"
	case job.StepCancelled:
		return "was cancelled"
	case job.StepTimedOut:
		return "timed out"
	default:
		return "failed"
	}
}

// close ends a group when all its steps have ended.
func (t *turn) close(s *step) {
	st := t.stands[s.index]
	var worst *job.RunStep
	for i := range s.lists {
		if st.Branch > 0 && st.Branch != i+1 {
			continue
		}
		for _, inner := range s.lists[i].steps {
			x := t.stands[inner.index]
			if x == nil && t.comes() && st.Stopping == 0 || x != nil && !x.State.Ended() {
				return
			}
			if x != nil && x.State.Unsuccessful() && !inner.goOn && (worst == nil || x.EndOrder < worst.EndOrder) {
				worst = x
			}
		}
	}
	st = t.edit(s)
	switch {
	case st.Stopping != 0:
		t.end(s, st, st.Stopping, st.Error)
	case worst != nil:
		t.end(s, st, job.StepFailed, worst.Error)
	case !t.comes():
		t.end(s, st, job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: "the run stopped before all its steps were done"})
	default:
		t.end(s, st, job.StepCompleted, nil)
	}
}
