package workflow

import (
	"slices"
	"strings"

	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/textutil"
	"go.yaml.in/yaml/v3"
)

// resolveNeeds finds the steps for which one waits: the one before it, unless it says others.
func (p *parser) resolveNeeds(b *branch, s *step, byID map[string]*step, n *yaml.Node) {
	v := mappingValue(n, "needs")
	if v == nil {
		if s.listIndex > 0 {
			s.needs = []*step{b.steps[s.listIndex-1]}
		}
		return
	}
	named := []*yaml.Node{v}
	if v.Kind == yaml.SequenceNode {
		named = v.Content
	}
	for _, x := range named {
		p.spendOrAbort(1 + len(s.needs)/100)
		id := x.Value
		need := byID[id]
		switch {
		case x.Kind != yaml.ScalarNode:
			p.errorf(x, "", "needs must be the ids of steps")
		case need == s:
			p.errorf(x, "", "the step %q needs itself", id)
		case need != nil:
			if !slices.Contains(s.needs, need) {
				s.needs = append(s.needs, need)
			}
		default:
			p.deferredChecks = append(p.deferredChecks, func() { p.errorf(x, "", "%s", p.explainBadNeed(b, s, id)) })
		}
	}
}

// explainBadNeed says why a step can't be needed by another.
func (p *parser) explainBadNeed(b *branch, s *step, id string) string {
	other := p.stepsByID[id]
	if other == nil {
		var ids []string
		for _, x := range b.steps {
			if x != s {
				ids = append(ids, x.id)
			}
		}
		return "there is no step \"" + id + "\"" + textutil.DidYouMean(id, ids)
	}
	for in := s.enclosingStep(); in != nil; in = in.enclosingStep() {
		if in == other {
			return "the step \"" + s.id + "\" needs \"" + id + "\", which it is a part of: so it would need itself"
		}
	}
	for in := other.enclosingStep(); in != nil; in = in.enclosingStep() {
		switch {
		case in == s:
			return "the step \"" + s.id + "\" needs \"" + id + "\", which is a part of it: so it would need itself"
		case in.containingList == b:
			return "the step \"" + id + "\" is a part of \"" + in.id + "\"; need that one"
		}
	}
	return "the step \"" + id + "\" stands in another list; a step needs steps of its own list, and what its group needs has been done before"
}

// enclosingStep returns the group or loop step that contains s, or nil.
func (s *step) enclosingStep() *step {
	if s.parentGroup != nil {
		return s.parentGroup
	}
	return s.definition.enclosingLoopStep
}

// inFinally reports whether s is under finally at any depth. Unlike s.isFinally, it includes the bodies of
// loops, whose steps are the ordinary steps of a child run.
func (s *step) inFinally() bool {
	for s.definition.enclosingLoopStep != nil {
		s = s.definition.enclosingLoopStep
	}
	return s.isFinally
}

// checkCycles finds steps that wait for each other.
func (p *parser) checkCycles(b *branch, n *yaml.Node) {
	if b.sequential {
		return
	}
	const open, done = 1, 2
	marks := make([]int, len(b.steps))
	var path []*step
	var visit func(s *step) bool
	visit = func(s *step) bool {
		switch marks[s.listIndex] {
		case done:
			return false
		case open:
			var names []string
			for _, x := range path[slices.Index(path, s):] {
				names = append(names, x.id)
			}
			p.errorf(n.Content[min(s.listIndex, len(n.Content)-1)], "", "steps wait for each other: %s needs %s", strings.Join(names, " needs "), s.id)
			return true
		}
		marks[s.listIndex] = open
		path = append(path, s)
		if slices.ContainsFunc(s.needs, visit) {
			return true
		}
		path = path[:len(path)-1]
		marks[s.listIndex] = done
		return false
	}
	if slices.ContainsFunc(b.steps, visit) {
		// What comes behind would be looked at in a circle.
		for _, s := range b.steps {
			s.needs = nil
		}
	}
}

// checkUnreachable finds steps that need one which always fails.
func (p *parser) checkUnreachable(b *branch, n *yaml.Node) {
	for _, s := range b.steps {
		for _, need := range s.needs {
			if _, fails := need.handler.(*failStep); fails && need.condition == nil && !need.continueOnError {
				p.errorf(n.Content[s.listIndex], "", "the step %q is never reached: it needs %q, which always fails", s.id, need.id)
			}
		}
	}
}

// dependsOn reports whether a step waits, by way of others, for one of the same list.
func (s *step) dependsOn(other *step, b *budget.Budget) bool {
	if s.containingList.sequential {
		return other.listIndex < s.listIndex
	}
	b.Spend(len(s.containingList.steps) / 500)
	seen := make([]bool, len(s.containingList.steps))
	var visit func(s *step) bool
	visit = func(s *step) bool {
		b.Spend(1 + len(s.needs)/16)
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

// whyStepNotReferenceable says why what a step has given can't be known at a place; "" when it can.
func whyStepNotReferenceable(at exprContext, s *step, b *budget.Budget) string {
	switch {
	case at.beforeStart:
		return "the run has not begun here: only input is known"
	case s.definition.enclosingLoopStep != nil && (at.step == nil || !at.step.isWithinDefinition(s.definition)):
		o := s.definition.enclosingLoopStep
		subject := "steps." + o.id + ".outputs has what each gave"
		if o.loop == nil {
			subject = "steps." + o.id + ".output has what the last gave"
		}
		return "the step \"" + s.id + "\" is done again and again; " + subject
	case at.step == nil:
		return ""
	case at.step == s:
		if at.hasOutput {
			return ""
		}
		return "a step can't name itself"
	}
	for own := at.step; own != nil; own = own.enclosingStep() {
		if own == s {
			return "the step is a part of \"" + s.id + "\", which has not ended then"
		}
		for other := s; other != nil; other = other.parentGroup {
			switch {
			case own == other:
				return "the step \"" + s.id + "\" is a part of this one, and has not begun then"
			case own.containingList == nil || own.containingList != other.containingList:
			case own.dependsOn(other, b):
				return ""
			case other.dependsOn(own, b):
				return "the step \"" + s.id + "\" comes later"
			default:
				return "the step \"" + s.id + "\" may not have ended then; add needs: [" + other.id + "]"
			}
		}
		if own.isFinally && !s.inFinally() && own.parentGroup == nil {
			return ""
		}
	}
	if s.inFinally() {
		return "the step \"" + s.id + "\" comes later, in finally"
	}
	return "the step \"" + s.id + "\" belongs to another branch and may not have ended then"
}

// isWithinDefinition reports whether the runs that have the step are of a definition, or of a part of it.
func (s *step) isWithinDefinition(d *Definition) bool {
	for in := s.definition; in != nil; in = in.enclosingLoopStep.definition {
		if in == d {
			return true
		}
		if in.enclosingLoopStep == nil {
			break
		}
	}
	return false
}

// buildVisitOrder computes the order in which a transition visits the steps.
func (d *Definition) buildVisitOrder() {
	var lists func(b *branch)
	lists = func(b *branch) {
		done := make([]bool, len(b.steps))
		var put func(s *step)
		put = func(s *step) {
			if done[s.listIndex] {
				return
			}
			done[s.listIndex] = true
			for _, need := range s.needs {
				put(need)
			}
			d.visitOrder = append(d.visitOrder, stepVisit{s, false})
			if len(s.branches) > 0 {
				for i := range s.branches {
					lists(&s.branches[i])
				}
				d.visitOrder = append(d.visitOrder, stepVisit{s, true})
			}
		}
		for _, s := range b.steps {
			put(s)
		}
	}
	lists(&d.mainSteps)
	lists(&d.finallySteps)
}
