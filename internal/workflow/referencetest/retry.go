package referencetest

import (
	"cmp"
	"slices"
)

// reopen prepares the finished top-level run for a retry, and reports whether the retry is allowed.
func (r *run) reopen(c Command) bool {
	if r.terminated || r.result.state == completed {
		return false
	}
	if cmp.Or(c.Value, r.input) != r.input && r.workflow.hasFixedInput() {
		return false
	}
	if isFailedRollback(r.result.err) {
		return c.Name == "" && cmp.Or(c.Value, r.input) == r.input
	}
	if r.rollbackStarted {
		return false
	}
	if c.Name != "" && !r.rewind(c.Name) {
		return false
	}
	r.input = cmp.Or(c.Value, r.input)
	r.reset()
	return true
}

// hasFixedInput reports whether a retry must keep the input of a run of w.
func (w *Workflow) hasFixedInput() bool {
	return slices.ContainsFunc(allSteps(w.Steps, w.Finally), func(s *Step) bool { return s.Kind == "approval" || s.Child != nil })
}

// reset prepares the run for a retry that resumes its main steps.
func (r *run) reset() {
	r.scope, r.decided, r.cleanupFailure = &cancelScope{}, result{}, result{}
}

// rewind discards the results of a step and of the steps that follow it. It returns false, and
// changes nothing, if the run cannot be retried from that step.
func (r *run) rewind(id string) bool {
	discarded, enclosing := stepsAffectedByRetry(r.workflow.Steps, id)
	if rec := r.frame.find(id); discarded == nil || rec == nil || rec.state == "" {
		return false
	}
	isDiscarded := func(rec *stepRecord) bool { return slices.Contains(discarded, rec.step) }
	for _, rec := range r.frame.records {
		if isDiscarded(rec) && rec.rollbackSortKey() > 0 && r.workflow.OnFailure == "compensate" {
			return false
		}
	}
	r.frame.discard(discarded)
	for _, s := range enclosing {
		rec := r.frame.find(s.ID)
		rec.final, rec.result, rec.beforeFinally = false, result{}, result{}
		if rec.handler != nil && slices.Contains(discarded, rec.handler.Steps[0]) && !containsStep(rec.handler.Steps, id) {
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
		for n, nested := range s.nestedLists()[:len(s.Lists)+len(s.Catch)] { // A retry cannot start in finally.
			if inner, outer := stepsAffectedByRetry(nested, id); inner != nil {
				affected[s.ID] = true
				steps, enclosing = inner, append(outer, s)
				if n < len(s.Lists) { // The target is in the body of s, so the catch and finally steps of s come after the target too.
					steps = append(steps, allSteps(s.nestedLists()[len(s.Lists):]...)...)
				}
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
	return r.step.Lists != nil || child != nil && !child.rolledBack
}
