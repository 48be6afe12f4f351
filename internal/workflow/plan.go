package workflow

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
)

// The verdicts, from the surest to the least.
const (
	willRun   = "run"
	willSkip  = "skip"
	willFail  = "fail"
	willMaybe = "maybe"
)

// Plan says which steps a run with an input would do, if all of them succeed. The input must have been checked.
// The result is incomplete if ctx is canceled.
func (d *Definition) Plan(ctx context.Context, input job.JSON) []api.PlannedStep {
	defer budget.ClientParsing.Acquire()()
	r := &job.Run{RunSpec: job.RunSpec{Workflow: d.Name, Input: input}}
	p := planner{sc: &scope{runView: newRunView(d, r, nil)}}
	p.sc.total = budget.New(ctx, maxTransitionSteps)
	p.planBranch(&d.main, willRun, "")
	p.planBranch(&d.finally, willRun, "")
	return p.all
}

type planner struct {
	sc  *scope
	all []api.PlannedStep
}

// planBranch plans steps whose group has a verdict.
func (p *planner) planBranch(b *branch, will, why string) {
	for _, s := range b.steps {
		x := api.PlannedStep{ID: s.id, Will: will, Reason: why}
		if will == willRun || will == willMaybe {
			if own, reason := p.planCondition(s.cond); own != willRun {
				x.Will, x.Reason = own, reason
			}
		}
		if s.loop != nil && s.loop.items != nil && x.Will == willRun && s.loop.items.readsOnlyInput() {
			if raw, wrong := s.loop.items.render(p.sc); wrong != nil {
				x.Will, x.Reason = p.failure(wrong)
			} else if l, ok := parseArray(raw); ok {
				x.Items = int64(len(l.offsets))
			}
		}
		x.Reason = truncateTo(x.Reason, 512) // it can quote the input, and every nested step repeats it
		p.all = append(p.all, x)
		p.planChildren(s, x)
	}
}

// planChildren plans the steps of a step.
func (p *planner) planChildren(s *step, x api.PlannedStep) {
	if a, ok := s.handler.(*bodyStep); ok {
		p.planBranch(&a.body.main, x.Will, x.Reason)
	}
	a, ok := s.handler.(*groupStep)
	left := x.Will == willRun || x.Will == willMaybe // a branch can still be chosen
	for i := range s.branches {
		will, why := x.Will, x.Reason
		if ok && a.isSwitch && (x.Will == willRun || x.Will == willMaybe) {
			own, reason := p.planCondition(s.branches[i].cond)
			switch {
			case !left:
				will, why = willSkip, "another branch is chosen"
			case own == willRun:
				left = false
			default:
				will, why = own, reason
			}
		}
		p.planBranch(&s.branches[i], will, why)
		if will == willMaybe && x.Will == willRun && left {
			x.Will, x.Reason = willMaybe, why // so do the branches behind it
		}
	}
}

// planCondition says what a condition comes to.
func (p *planner) planCondition(e *expression) (will, why string) {
	if e == nil {
		return willRun, ""
	}
	if !e.readsOnlyInput() {
		return willMaybe, "it depends on " + e.shortText()
	}
	yes, wrong := e.evalBool(p.sc)
	switch {
	case wrong != nil:
		return p.failure(wrong)
	case !yes:
		return willSkip, "its condition does not hold: " + e.shortText()
	}
	return willRun, ""
}

// failure returns the verdict for an expression that failed. A run has more budget than its plan.
func (p *planner) failure(wrong *evalError) (will, why string) {
	if p.sc.total.Err() != nil {
		return willMaybe, "the plan has reached its work limit"
	}
	return willFail, wrong.text
}

// readsOnlyInput reports whether an expression only names the input.
func (e *expression) readsOnlyInput() bool {
	if e.variable != nil {
		return e.variable.root == inputRoot
	}
	for _, v := range e.code.vars {
		if v.variable.root != inputRoot {
			return false
		}
	}
	return true
}

func (t *template) readsOnlyInput() bool {
	for _, p := range t.parts {
		if p.e != nil && !p.e.readsOnlyInput() {
			return false
		}
	}
	return true
}
