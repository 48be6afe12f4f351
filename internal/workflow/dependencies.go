package workflow

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"go.yaml.in/yaml/v3"
)

// resolveNeeds sets the dependencies of a step from its "needs" field. Without that field, a step
// depends on the previous step in its list.
func (p *parser) resolveNeeds(list *branch, s *step, byID map[string]*step, n *yaml.Node) {
	needsNode := mappingValue(n, "needs")
	if needsNode == nil {
		if s.listIndex > 0 {
			s.needs = []*step{list.steps[s.listIndex-1]}
		}
		return
	}

	s.hasNeedsField = true
	for _, idNode := range listOrSingle(needsNode) {
		p.spendOrAbort(1 + len(s.needs)/100) // for the duplicate check below
		id := idNode.Value
		need := byID[id]
		switch {
		case idNode.Kind != yaml.ScalarNode:
			p.errorf(idNode, "", `"needs" must be a step ID or a list of step IDs`)
		case need == s:
			p.errorf(idNode, "", "step %q cannot depend on itself; remove it from its own needs list", id)
		case need != nil:
			s.needs = sliceutil.AppendMissing(s.needs, need)
		default:
			// The best explanation depends on where the ID is defined, which may be later in the file.
			p.deferredChecks = append(p.deferredChecks, func() { p.errorf(idNode, "", "%s", p.explainBadNeed(list, s, id)) })
		}
	}
}

// explainBadNeed returns the error message for an unknown step ID in the "needs" field of step s.
// The ID is unknown because it matches no step in the list that contains s.
func (p *parser) explainBadNeed(list *branch, s *step, id string) string {
	other := p.stepsByID[id]
	if other == nil {
		var ids []string
		for _, sibling := range list.steps {
			if sibling != s {
				ids = append(ids, sibling.id)
			}
		}
		return "unknown step \"" + id + "\"" + textutil.DidYouMean(id, ids)
	}

	for outer := s.enclosingStep(); outer != nil; outer = outer.enclosingStep() {
		if outer == other {
			return "step \"" + s.id + "\" needs \"" + id + "\", which contains it; a step cannot depend on its enclosing step"
		}
	}
	for outer := other.enclosingStep(); outer != nil; outer = outer.enclosingStep() {
		switch {
		case outer == s:
			return "step \"" + s.id + "\" needs \"" + id + "\", which is nested inside it; a step cannot depend on its own nested steps"
		case outer.containingList == list:
			return "step \"" + id + "\" is nested inside \"" + outer.id + "\"; list that enclosing step in needs instead"
		}
	}

	return "step \"" + id + "\" is in a different list; the needs field can only name steps in the same list " +
		"(a nested step already waits for the dependencies of its enclosing step)"
}

// enclosingStep returns the group or loop step that contains s, or nil.
func (s *step) enclosingStep() *step {
	if s.parentGroup != nil {
		return s.parentGroup
	}
	return s.definition.enclosingLoopStep
}

// checkUnreachable reports the steps that can never run because they depend on an unconditional
// "fail" or "succeed" step.
func (p *parser) checkUnreachable(list *branch, n *yaml.Node) {
	for _, s := range list.steps {
		for _, need := range s.needs {
			switch {
			case need.condition != nil: // it may be skipped
			case need.kind == "succeed":
				p.errorf(n.Content[s.listIndex], "", "step %q can never run, because it depends on %q, which always ends the run", s.id, need.id)
			case need.continueOnError || len(need.catches) > 0: // its failure may be handled
			case need.kind == "fail" && s.skipsAfterFailure():
				p.errorf(n.Content[s.listIndex], "", "step %q can never run, because it depends on %q, which always fails", s.id, need.id)
			}
		}
	}
}

// dependsOn reports whether s depends, directly or indirectly, on the given step, which must be in
// the same list as s.
func (s *step) dependsOn(other *step, cost *budget.Budget) bool {
	if s.containingList.sequential {
		return other.listIndex < s.listIndex
	}

	cost.Spend(len(s.containingList.steps) / 500) // for allocating seen
	seen := make([]bool, len(s.containingList.steps))
	var visit func(s *step) bool
	visit = func(s *step) bool {
		cost.Spend(1 + len(s.needs)/16)
		return slices.ContainsFunc(s.needs, func(need *step) bool {
			if need == other {
				return true
			}
			if seen[need.listIndex] {
				return false
			}
			seen[need.listIndex] = true
			return visit(need)
		})
	}
	return visit(s)
}

// whyStepNotReferenceable returns the reason why an expression in the given context cannot refer to
// step s, or "" if it can.
func whyStepNotReferenceable(site exprContext, s *step, cost *budget.Budget) string {
	loop := s.foreachHidingFrom(site.step)
	switch {
	case site.beforeStart:
		return "only input is available here, because this value is computed before the run starts"
	case loop != nil:
		return "step \"" + s.id + "\" runs once per item of \"" + loop.id + "\", so it cannot be referenced from outside that loop; " +
			"use steps." + loop.id + ".outputs for the outputs of all items"
	case site.step == nil, site.step.inRunFinally && !s.inRunFinally: // evaluated after all main steps
		return ""
	case site.step == s && !site.inCatch && !site.hasOutput:
		return "a step cannot refer to itself here"
	}

	// Walk outward from the step that contains the expression, through its enclosing steps. "reached" is the stage
	// (work, catch or finally) that the current step of the walk is in when the expression is evaluated. The
	// expression can read the nested steps of earlier stages. In the catch and finally stages, it can also read
	// the current step itself.
	reached := workStage
	if site.inCatch || site.hasOutput {
		reached = catchStage
	}
	for current := site.step; current != nil; current, reached = current.enclosingStep(), current.stage() {
		if current == s && reached > workStage {
			return ""
		}
		if current == s {
			return "step \"" + s.id + "\" contains this step, so it has not finished when this expression is evaluated"
		}
		// Walk outward from s too, until the two walks meet in one step or one list. Their order there decides.
		for other := s; other != nil; other = other.enclosingStep() {
			switch {
			case other.enclosingStep() == current && other.stage() < reached:
				return ""
			case current == other && current == site.step:
				return "step \"" + s.id + "\" is nested inside this step, so it has not started when this expression is evaluated"
			case current == other:
				return "step \"" + s.id + "\" is in another branch or step list of \"" + current.id + "\" and may not have finished when this expression is evaluated"
			case current.containingList == nil || current.containingList != other.containingList: // they have not met yet
			case current.dependsOn(other, cost):
				return ""
			case other.dependsOn(current, cost):
				return "step \"" + s.id + "\" runs after this step, so its result is not available yet"
			default:
				return "step \"" + s.id + "\" may not have finished when this expression is evaluated; add needs: [" + other.id + "]"
			}
		}
	}
	return "step \"" + s.id + "\" is a finally step that runs later, so its result is not available yet"
}

// foreachHidingFrom checks whether expressions in the reader step can refer to step s. They cannot
// if s is inside a foreach loop and the reader is outside that loop. In that case,
// foreachHidingFrom returns the outermost such loop. Otherwise it returns nil.
//
// For the workflow's "output" field, pass a nil reader.
func (s *step) foreachHidingFrom(reader *step) (loop *step) {
	for body := s.definition; body.isLoopBody(); body = body.enclosingLoopStep.definition {
		if reader != nil && reader.definition.isWithin(body) {
			break
		}
		if body.enclosingLoopStep.loop != nil {
			loop = body.enclosingLoopStep
		}
	}
	return loop
}

// stage reports which part of its enclosing step s belongs to: the main work, a catch handler or
// the finally steps.
func (s *step) stage() stage {
	if s.containingList == nil {
		return workStage
	}
	return s.containingList.stage
}

// isWithin reports whether d is the given outer definition, or a loop body nested in it at any
// depth.
func (d *Definition) isWithin(outer *Definition) bool {
	for d != outer && d.isLoopBody() {
		d = d.enclosingLoopStep.definition
	}
	return d == outer
}

// sortByNeeds sets list.stepsInNeedsOrder, or reports the first dependency cycle among the steps.
func (p *parser) sortByNeeds(list *branch, n *yaml.Node) {
	const open, done = 1, 2
	marks := make([]int, len(list.steps))
	var path []string
	var findsCycle func(s *step) bool
	findsCycle = func(s *step) bool {
		switch marks[s.listIndex] {
		case done:
			return false
		case open:
			cycle := path[slices.Index(path, s.id):]
			p.errorf(n.Content[s.listIndex], "", "the steps have a dependency cycle: %s needs %s", strings.Join(cycle, " needs "), s.id)
			return true
		}

		marks[s.listIndex] = open
		path = append(path, s.id)
		found := slices.ContainsFunc(s.needs, findsCycle)
		marks[s.listIndex] = done
		path = path[:len(path)-1]
		list.stepsInNeedsOrder = append(list.stepsInNeedsOrder, s)
		return found
	}

	if slices.ContainsFunc(list.steps, findsCycle) {
		// Remove the dependencies, so that later checks do not follow the cycle.
		for _, s := range list.steps {
			s.needs = nil
		}
	}
}
