package workflow

import "github.com/orrery-io/orrery/api/job"

// mayStart reports whether a step, or items of it, may begin now, as far as the run and the groups around it go.
func (t *evaluator) mayStart(s *step) bool {
	switch {
	case s.compensates != nil:
		return t.head.State == job.RunCompensating
	case s.isFinally:
		if t.head.State != job.RunFinishing {
			return false
		}
	case t.head.State != job.RunRunning || t.cause != nil && t.d.onFailure != continueOnFailure:
		return false
	}
	for in := s.within; in != nil; in = in.within {
		if t.stepStates[in.index].Stopping != 0 {
			return false
		}
	}
	return t.closedAncestor(s) == nil
}

// scheduleSteps looks at all steps in their order, those that are done last or the others: it begins what can begin, and
// ends groups whose steps have ended. It returns how many are still open.
func (t *evaluator) scheduleSteps(last bool) (open int) {
	for _, v := range t.d.order {
		if v.isFinally != last {
			continue
		}
		switch st := t.stepStates[v.index]; {
		case v.end:
			if st != nil && st.State == job.StepRunning {
				t.finishGroup(v.step)
			}
		case st == nil:
			t.visitPending(v.step)
		case st.State == job.StepWaiting && t.willReachPending() && t.closedAncestor(v.step) != nil:
			t.endStep(v.step, t.mutableStep(v.step), job.StepCancelled, &job.RunError{Step: v.id, Kind: "stopped", Message: "another step has failed while it waited"})
		case v.loop != nil && !st.State.Ended():
			t.advanceLoop(v.step, st)
		}
	}
	list := &t.d.main
	if last {
		list = &t.d.finally
	}
	for _, s := range list.steps {
		if st := t.stepStates[s.index]; st == nil && t.willReachPending() || st != nil && !st.State.Ended() {
			open++
		}
	}
	return open
}

// visitPending looks at a step that has not begun: it begins, is skipped, or waits for others.
func (t *evaluator) visitPending(s *step) {
	if in := s.within; in != nil {
		st := t.stepStates[in.index]
		if st == nil || st.State != job.StepRunning || st.Branch > 0 && st.Branch != s.branch+1 {
			return // it isn't its turn, or never will be
		}
	}
	for _, need := range s.needs {
		st := t.stepStates[need.index]
		if st == nil || !st.State.Ended() {
			return
		}
		if why := st.Error; why != nil && (st.State == job.StepSkipped || st.State.Unsuccessful() && !need.continueOnError) && t.willReachPending() {
			t.skipStep(s, "it needs "+need.id+", which "+describeState(st.State), &job.RunError{Step: why.Step, Kind: "needs", Message: "step \"" + need.id + "\" " + describeState(st.State)})
			return
		}
	}
	if !t.mayStart(s) {
		if in := t.closedAncestor(s); in != nil && t.willReachPending() && t.head.State != job.RunPaused {
			t.skipStep(s, "another step of "+in.id+" has failed", &job.RunError{Step: in.id, Kind: "needs", Message: "another step of \"" + in.id + "\" has failed"})
			return
		}
		return
	}
	if t.atStartLimit() {
		return
	}
	if s.cond != nil {
		yes, wrong := s.cond.evalBool(&scope{runView: t.runView})
		if wrong != nil {
			t.endStep(s, t.mutableStep(s), job.StepFailed, &job.RunError{Step: s.id, Kind: expressionErrorKind, Message: "if: " + wrong.text})
			return
		}
		if !yes {
			t.skipStep(s, "its condition does not hold: "+s.cond.shortText(), nil)
			return
		}
	}
	t.startStep(s)
}

// closedAncestor returns a group around a step in which nothing more begins; nil for none.
func (t *evaluator) closedAncestor(s *step) *step {
	for in := s.within; in != nil; in = in.within {
		if t.closedGroups[in.index] && t.d.onFailure != continueOnFailure {
			return in
		}
	}
	return nil
}

// willReachPending reports whether the run will still get to steps that have not begun.
func (t *evaluator) willReachPending() bool {
	return t.head.State == job.RunRunning && (t.cause == nil || t.d.onFailure == continueOnFailure) || t.head.State == job.RunPaused || t.head.State == job.RunFinishing
}

func describeState(state job.RunStepState) string {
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

// finishGroup ends a group when all its steps have ended.
func (t *evaluator) finishGroup(s *step) {
	st := t.stepStates[s.index]
	var worst *job.RunStep
	for i := range s.branches {
		if st.Branch > 0 && st.Branch != i+1 {
			continue
		}
		for _, inner := range s.branches[i].steps {
			x := t.stepStates[inner.index]
			if x == nil && t.willReachPending() && st.Stopping == 0 || x != nil && !x.State.Ended() {
				return
			}
			if x != nil && x.State.Unsuccessful() && !inner.continueOnError && (worst == nil || x.EndOrder < worst.EndOrder) {
				worst = x
			}
		}
	}
	st = t.mutableStep(s)
	switch {
	case st.Stopping != 0:
		t.endStep(s, st, st.Stopping, st.Error)
	case worst != nil:
		t.endStep(s, st, job.StepFailed, worst.Error)
	case !t.willReachPending():
		t.endStep(s, st, job.StepCancelled, &job.RunError{Step: s.id, Kind: "stopped", Message: "the run stopped before all its steps were done"})
	default:
		t.endStep(s, st, job.StepCompleted, nil)
	}
}
