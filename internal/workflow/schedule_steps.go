package workflow

import "github.com/orrery-io/orrery/api/job"

// mayStart reports whether a step, or items of it, may begin now, as far as the run and the groups around it go.
func (t *evaluator) mayStart(s *step) bool {
	switch {
	case s.compensates != nil:
		return t.status.State == job.RunCompensating
	case s.isFinally:
		if t.status.State != job.RunFinishing {
			return false
		}
	case t.status.State != job.RunRunning || t.failedStep != nil && t.def.onFailure != continueOnFailure:
		return false
	}
	for in := s.parentGroup; in != nil; in = in.parentGroup {
		if t.stepStates[in.index].Stopping != 0 {
			return false
		}
	}
	return t.failedAncestor(s) == nil
}

// scheduleSteps looks at all steps in their order, those that are done last or the others: it begins what can begin, and
// ends groups whose steps have ended. It returns how many are still open.
func (t *evaluator) scheduleSteps(last bool) (open int) {
	for _, v := range t.def.visitOrder {
		if v.isFinally != last {
			continue
		}
		switch st := t.stepStates[v.index]; {
		case v.isGroupEnd:
			if st != nil && st.State == job.StepRunning {
				t.finishGroup(v.step)
			}
		case st == nil:
			t.startOrSkipPendingStep(v.step)
		case st.State == job.StepWaiting && t.willReachPending() && t.failedAncestor(v.step) != nil:
			t.endStep(v.step, t.mutableStep(v.step), job.StepCancelled, &job.RunError{Step: v.id, Kind: "stopped", Message: "another step has failed while it waited"})
		case v.loop != nil && !st.State.Ended():
			t.advanceLoop(v.step, st)
		}
	}
	list := &t.def.main
	if last {
		list = &t.def.finally
	}
	for _, s := range list.steps {
		if st := t.stepStates[s.index]; st == nil && t.willReachPending() || st != nil && !st.State.Ended() {
			open++
		}
	}
	return open
}

// startOrSkipPendingStep looks at a step that has not begun: it begins, is skipped, or waits for others.
func (t *evaluator) startOrSkipPendingStep(s *step) {
	if in := s.parentGroup; in != nil {
		st := t.stepStates[in.index]
		if st == nil || st.State != job.StepRunning || st.Branch > 0 && st.Branch != s.branchIndex+1 {
			return // it isn't its turn, or never will be
		}
	}
	for _, need := range s.needs {
		st := t.stepStates[need.index]
		if st == nil || !st.State.Ended() {
			return
		}
		if runErr := st.Error; runErr != nil && (st.State == job.StepSkipped || st.State.Unsuccessful() && !need.continueOnError) && t.willReachPending() {
			t.skipStep(s, "it needs "+need.id+", which "+describeState(st.State), &job.RunError{Step: runErr.Step, Kind: "needs", Message: "step \"" + need.id + "\" " + describeState(st.State)})
			return
		}
	}
	if !t.mayStart(s) {
		if in := t.failedAncestor(s); in != nil && t.willReachPending() && t.status.State != job.RunPaused {
			t.skipStep(s, "another step of "+in.id+" has failed", &job.RunError{Step: in.id, Kind: "needs", Message: "another step of \"" + in.id + "\" has failed"})
			return
		}
		return
	}
	if t.atStartLimit() {
		return
	}
	if s.cond != nil {
		result, evalErr := s.cond.evalBool(&scope{runView: t.runView})
		if evalErr != nil {
			t.endStep(s, t.mutableStep(s), job.StepFailed, &job.RunError{Step: s.id, Kind: expressionErrorKind, Message: "if: " + evalErr.text})
			return
		}
		if !result {
			t.skipStep(s, "its condition does not hold: "+s.cond.shortText(), nil)
			return
		}
	}
	t.startStep(s)
}

// failedAncestor returns a group around a step in which nothing more begins; nil for none.
func (t *evaluator) failedAncestor(s *step) *step {
	for in := s.parentGroup; in != nil; in = in.parentGroup {
		if t.failedGroups[in.index] && t.def.onFailure != continueOnFailure {
			return in
		}
	}
	return nil
}

// willReachPending reports whether the run will still get to steps that have not begun.
func (t *evaluator) willReachPending() bool {
	return t.status.State == job.RunRunning && (t.failedStep == nil || t.def.onFailure == continueOnFailure) || t.status.State == job.RunPaused || t.status.State == job.RunFinishing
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
