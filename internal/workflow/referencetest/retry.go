package referencetest

import (
	"slices"
)

// reopen prepares the finished top-level run for a retry, and reports whether the retry is allowed.
func (r *run) reopen(c Command) bool {
	if r.terminated || r.result.state == completed {
		return false
	}
	// After a failed rollback, a retry only repeats the failed compensations, so it cannot name a step.
	if isFailedRollback(r.result.err) {
		return c.Name == ""
	}
	if r.rollbackStarted || r.reusesApproval(c.Name) {
		return false
	}
	if c.Name != "" && !r.rewind(c.Name) {
		return false
	}

	r.reset()
	return true
}

// reset prepares the run for a retry that resumes its main steps.
func (r *run) reset() {
	r.scope = &cancelScope{}
	r.decided = result{}
	r.cleanupFailure = result{}
}

// rewind discards the results of a step and of the steps that follow it. It returns false, and
// changes nothing, if the run cannot be retried from that step.
func (r *run) rewind(id string) bool {
	discarded, enclosing := stepsAffectedByRetry(r.workflow.Steps, id)
	if rec := r.frame.find(id); discarded == nil || rec == nil || rec.state == "" {
		return false
	}

	// A retry must not discard a result that a later rollback would need.
	isDiscarded := func(rec *stepRecord) bool { return slices.Contains(discarded, rec.step) }
	for _, rec := range r.frame.records {
		isNeededForRollback := rec.rollbackSortKey() > 0 ||
			slices.ContainsFunc(rec.executions, func(x *execution) bool { return x.endedUncompensated })
		if isDiscarded(rec) && isNeededForRollback && r.workflow.mayRollBack() {
			return false
		}
	}

	r.frame.discard(discarded)
	for _, s := range enclosing {
		rec := r.frame.find(s.ID)
		rec.final = false
		rec.result = result{}
		rec.beforeFinally = result{}
		isHandlerDiscarded := rec.handler != nil && slices.Contains(discarded, rec.handler.Steps[0])
		if isHandlerDiscarded && !containsStep(rec.handler.Steps, id) {
			rec.handler = nil
		}
	}
	return true
}

func containsStep(list []*Step, id string) bool {
	return slices.ContainsFunc(allSteps(list), func(s *Step) bool { return s.ID == id })
}

// stepsAffectedByRetry returns the steps that are affected by a retry from the step with the given ID. The
// first result contains that step and the steps that run after it. The second result contains the
// steps in which it is nested.
func stepsAffectedByRetry(list []*Step, id string) (steps, enclosing []*Step) {
	affected := make(map[string]bool)
	for i, s := range list {
		if s.ID == id || slices.ContainsFunc(needs(list, i), func(need string) bool { return affected[need] }) {
			affected[s.ID] = true
			steps = append(steps, allSteps([]*Step{s})...)
			continue
		}

		// A retry cannot start in the finally steps, so search only the body and the catch handlers.
		searchedLists := s.nestedLists()[:len(s.Lists)+len(s.Catch)]
		for n, nested := range searchedLists {
			inner, outer := stepsAffectedByRetry(nested, id)
			if inner == nil {
				continue
			}
			affected[s.ID] = true
			steps = inner
			enclosing = append(outer, s)
			if isInBody := n < len(s.Lists); isInBody {
				catchAndFinally := s.nestedLists()[len(s.Lists):] // these run after the body
				steps = append(steps, allSteps(catchAndFinally...)...)
			}
		}
	}
	return steps, enclosing
}

// resumes reports whether the step continues from earlier progress, instead of starting again.
func (r *stepRecord) resumes() bool {
	if r.items != nil || r.repetitions > 0 {
		return true
	}
	if len(r.executions) == 0 {
		return false
	}
	child := r.executions[len(r.executions)-1].child
	resumesChild := child != nil && !child.rolledBack
	return r.step.Lists != nil || resumesChild
}

// reusesApproval reports whether a retry from the given step, or from the point of failure if that is
// "", would keep an approval and repeat completed work that followed it.
func (r *run) reusesApproval(from string) bool {
	discarded, enclosing := stepsAffectedByRetry(r.workflow.Steps, from)
	repeated := slices.Concat(discarded, r.rolledBackChildren(r.workflow.Steps, enclosing))

	for _, approval := range r.frame.records {
		if slices.Contains(repeated, approval.step) || !approval.isApproved() {
			continue
		}
		for _, s := range stepsAfter(r.workflow.Steps, approval.step) {
			if slices.Contains(repeated, s) && r.frame.find(s.ID).mayHaveCompletedWork() {
				return true
			}
		}
	}
	return false
}

// rolledBackChildren returns the steps that a retry starts again because their child was rolled back.
// The retry resumes the steps in reopened even if they have completed.
func (r *run) rolledBackChildren(list, reopened []*Step) (steps []*Step) {
	for _, s := range list {
		rec := r.frame.find(s.ID)
		if rec == nil {
			continue
		}

		isDone := rec.final || rec.beforeFinally.state == completed
		switch {
		case isDone && !slices.Contains(reopened, s): // the retry keeps the step's result
		case rec.handler != nil:
			steps = append(steps, r.rolledBackChildren(rec.handler.Steps, reopened)...)
		case s.Child != nil && !rec.resumes():
			steps = append(steps, s)
		default:
			steps = append(steps, r.rolledBackChildren(slices.Concat(s.Lists...), reopened)...)
		}
	}
	return steps
}

// stepsAfter returns first, its nested steps and the steps that follow it. Unlike a retry's starting
// point, first may be a finally step.
func stepsAfter(list []*Step, first *Step) []*Step {
	if steps, _ := stepsAffectedByRetry(list, first.ID); steps != nil {
		return steps
	}
	for _, owner := range allSteps(list) {
		if containsStep(owner.Finally, first.ID) {
			return slices.DeleteFunc(stepsAfter(list, owner), func(s *Step) bool { return containsStep([]*Step{owner}, s.ID) })
		}
	}
	return nil
}

// isApproved reports whether the step, or a step in its iterations or child runs, is a granted approval.
func (r *stepRecord) isApproved() bool {
	hasApproval := func(f *frame) bool { return f != nil && slices.ContainsFunc(f.records, (*stepRecord).isApproved) }
	return slices.ContainsFunc(r.executions, func(x *execution) bool {
		if x.child != nil {
			return hasApproval(x.child.frame) || hasApproval(x.child.finallyFrame)
		}
		return hasApproval(x.body) || (r.step.Kind == "approval" && x.state == completed)
	})
}

// mayHaveCompletedWork reports whether r is a main step that has completed, or has started parts that may have.
func (r *stepRecord) mayHaveCompletedWork() bool {
	if r == nil || r.inFinally {
		return false
	}
	startedRun := slices.ContainsFunc(r.executions, func(x *execution) bool { return x.child != nil || x.body != nil })
	hasParts := startedRun || r.items != nil || r.repetitions > 0
	return hasParts || r.state == completed || r.beforeFinally.state == completed
}
