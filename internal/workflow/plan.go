package workflow

import (
	"context"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// The values of api.PlannedStep.Action.
const (
	verdictRun   = "run"
	verdictSkip  = "skip"
	verdictFail  = "fail"
	verdictMaybe = "maybe"
)

func mayRun(verdict string) bool { return verdict == verdictRun || verdict == verdictMaybe }

// Plan predicts which steps a run with the given input would execute if every step succeeds. The
// input must already be validated. The result is incomplete if ctx is cancelled. If agents is nil, the
// plan lists no targets.
func (d *Definition) Plan(ctx context.Context, input job.JSON, agents AgentDirectory) []api.PlannedStep {
	defer budget.ClientParsing.Acquire()()
	r := &model.Run{RunSpec: model.RunSpec{Workflow: d.Name, Input: input}}
	p := planner{agents: agents, scope: &evalScope{runView: newRunView(d, r, nil)}}
	p.scope.transitionBudget = budget.New(ctx, maxPlanCost)
	p.planBranch(&d.mainSteps[0], verdictRun, "")
	p.planBranch(&d.finallySteps[0], verdictRun, "")
	return p.plannedSteps
}

// maxPlannedRollouts limits the steps whose targets a plan lists, because each list can be long.
const maxPlannedRollouts = 8

type planner struct {
	scope        *evalScope
	agents       AgentDirectory
	rolloutCount int
	plannedSteps []api.PlannedStep
}

// planTargets adds the targets of s to its plan, unless they are only known at run time.
func (p *planner) planTargets(s *step, planned *api.PlannedStep) {
	isKnown := s.loop.agentSelector.readsOnlyInput() && s.loop.requires.readsOnlyInput() &&
		!slices.ContainsFunc(s.loop.options, func(o optionTemplate) bool { return !o.value.readsOnlyInput() })
	if !isKnown || p.agents == nil || p.rolloutCount == maxPlannedRollouts {
		return
	}
	// The plan lists no targets for a rollout inside another one.
	for outer := s.enclosingStep(); outer != nil; outer = outer.enclosingStep() {
		if outer.runsPerAgent() {
			return
		}
	}

	p.rolloutCount++
	chosen, rollout, evalErr := chooseTargets(p.scope, s, p.agents)
	if evalErr == nil {
		planned.Targets = plannedTargets(chosen, rollout, func(id string) bool { return p.agents.Agent(id) != nil })
	} else if planned.Action == verdictRun {
		planned.Action, planned.Reason = p.verdictForError(evalErr)
	}
}

// planBranch predicts which steps in a list would be executed. The verdict and inheritedReason
// arguments are the prediction for the enclosing step and its explanation. Each step starts with
// that prediction, which the step's own condition may then override.
func (p *planner) planBranch(list *branch, verdict, inheritedReason string) {
	for _, s := range list.steps {
		p.planStep(s, verdict, inheritedReason)
	}
}

// planStep adds s to the plan, followed by its nested steps, catch handlers and finally steps.
func (p *planner) planStep(s *step, verdict, inheritedReason string) {
	step := api.PlannedStep{ID: s.id, Action: verdict, Reason: inheritedReason}
	if mayRun(verdict) {
		if ownVerdict, reason := p.planCondition(s.condition); ownVerdict != verdictRun {
			step.Action = ownVerdict
			step.Reason = reason
		}
	}

	// Derive the verdict for the finally steps now. They run once the step has started, even if computing its
	// items or targets fails below. They do not run if the step's own condition fails, because it then never
	// starts.
	finallyPlan := step
	if step.Action == verdictFail && verdict != verdictFail {
		finallyPlan.Action = verdictSkip
		finallyPlan.Reason = "the condition of " + s.id + " cannot be evaluated"
	}

	if s.loop != nil && step.Action == verdictRun && s.loop.items.readsOnlyInput() {
		if raw, evalErr := s.loop.items.renderLarge(p.scope); evalErr != nil {
			step.Action, step.Reason = p.verdictForError(evalErr)
		} else {
			step.Items = indexJSONArray(raw).length()
		}
	}
	if s.runsPerAgent() && mayRun(step.Action) {
		p.planTargets(s, &step)
	}

	// Keep the plan small: a reason can quote the input, and is copied to nested steps.
	step.Reason = sanitizeAndTruncate(step.Reason, 512)
	p.plannedSteps = append(p.plannedSteps, step)
	p.planChildren(s, step)

	catchPlan := step
	if step.Action != verdictSkip {
		catchPlan.Action = verdictMaybe
		catchPlan.Reason = "the step runs only if " + s.id + " fails"
	}
	for i := range s.catches {
		p.planBranch(&s.catches[i], catchPlan.Action, catchPlan.Reason)
	}
	for i := range s.finallySteps {
		p.planBranch(&s.finallySteps[i], finallyPlan.Action, finallyPlan.Reason)
	}
}

// planChildren plans the steps nested in s, given the plan for s itself.
func (p *planner) planChildren(s *step, planned api.PlannedStep) {
	if loop, ok := s.handler.(*loopBodyStep); ok {
		p.planBranch(&loop.body.mainSteps[0], planned.Action, planned.Reason)
	}
	for i := range s.gate() {
		p.planBranch(&s.gate()[i], planned.Action, planned.Reason)
	}

	group, isGroup := s.handler.(*groupStep)
	undecided := mayRun(planned.Action) // becomes false once the plan knows which switch branch is selected
	for i := range s.branches {
		verdict, branchReason := planned.Action, planned.Reason
		if isGroup && group.isSwitch && mayRun(planned.Action) {
			ownVerdict, reason := p.planCondition(s.branches[i].condition)
			switch {
			case !undecided:
				verdict, branchReason = verdictSkip, "another branch is selected"
			case ownVerdict == verdictRun:
				undecided = false
			default:
				verdict, branchReason = ownVerdict, reason
			}
		}

		p.planBranch(&s.branches[i], verdict, branchReason)
		if verdict == verdictMaybe && planned.Action == verdictRun && undecided {
			// If this branch may be selected, the later branches are uncertain too.
			planned.Action, planned.Reason = verdictMaybe, branchReason
		}
	}
}

// planCondition returns the verdict for a step with the condition e. If e depends only on the run's
// input, planCondition evaluates it. Otherwise it returns verdictMaybe.
func (p *planner) planCondition(e *expression) (verdict, reason string) {
	if e == nil {
		return verdictRun, ""
	}
	if !e.readsOnly(inputRoot) {
		return verdictMaybe, "the step's condition is only known at run time: " + e.shortText()
	}

	result, evalErr := e.evalBool(p.scope)
	switch {
	case evalErr != nil:
		return p.verdictForError(evalErr)
	case !result:
		return verdictSkip, "the step's condition is false: " + e.shortText()
	}
	return verdictRun, ""
}

// verdictForError returns the verdict for a step whose expression failed during planning. The
// verdict is normally verdictFail.
//
// It is verdictMaybe if the planner has exhausted its work budget. The expression might still
// succeed in a real run, where each transition gets a new budget.
func (p *planner) verdictForError(evalErr *evalError) (verdict, reason string) {
	if p.scope.transitionBudget.Err() != nil {
		return verdictMaybe, "the plan reached its work limit"
	}
	return verdictFail, evalErr.message
}

func (t *template) readsOnlyInput() bool {
	return t == nil || !slices.ContainsFunc(t.parts, func(p templatePart) bool {
		return p.expr != nil && !p.expr.readsOnly(inputRoot)
	})
}
