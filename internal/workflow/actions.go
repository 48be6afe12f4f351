package workflow

import (
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// EngineActions returns the actions that the leader itself must perform for a run's unfinished
// steps. An action does one of the following:
//   - It calls agents.
//   - It sends an HTTP request.
//   - It waits for an event.
//   - It watches the target agents of a rollout.
//
// EngineActions evaluates no templates; see RenderAction.
func (d *Definition) EngineActions(r *model.Run, w Env) []LeaderAction {
	return newRunView(d, r, w).engineActions()
}

func (v *runView) engineActions() (actions []LeaderAction) {
	if !v.def.hasEngineActions || v.status.State.Ended() {
		return nil
	}
	// On return, release the view's caches and budget. An Event action points to the view for as
	// long as its step waits, so the caches and budget would otherwise stay in memory.
	defer func() {
		*v = runView{def: v.def, run: v.run, env: v.env, status: v.status, stepStates: v.stepStates, pending: v.pending}
	}()
	for _, s := range v.def.steps {
		st := v.stepState(s)
		if st == nil || st.State.Ended() || st.InHandler() {
			continue
		}
		action := LeaderAction{Step: s.id, Attempt: st.AttemptID, Unsent: st.Unsent}
		if st.Loop != nil && s.runsPerAgent() && !v.isPaused() {
			action.Kind = WatchAction
		}
		switch a := s.handler.(type) {
		case *callStep:
			if st.State == job.StepRunning {
				action.Kind, action.Stopping = CallAction, st.Stopping != 0
			}
		case *notifyStep:
			if st.State == job.StepRunning {
				action.Kind, action.Stopping = NotifyAction, st.Stopping != 0
			}
		case *waitStep:
			// An iteration starts no steps while it synchronizes its signals. An event must not decide
			// a race in the meantime, because it could not do so outside a loop.
			if a.event != nil && (v.status.SignalSync == 0 || !s.isInRace()) {
				action.Kind, action.Event = EventAction, &EventFilter{Types: a.event.Types, condition: a.event.condition, waitingStep: s, waitingRun: v}
			}
		}
		if action.Kind != 0 {
			actions = append(actions, action)
		}
	}
	return actions
}

// RenderAction returns the data of the Action that has the given Step and Attempt. It returns nil
// if that attempt has ended, or if the action is an EventAction.
//
// It may be called long after the step started. The templates still have the same values, because
// they can read only finished steps, and now() and uuid() derive from the stored state. The only
// exceptions are run.state and run.error, which are always current.
func (d *Definition) RenderAction(r *model.Run, w Env, stepID string, attempt int) *RenderedAction {
	v, s := newRunView(d, r, w), d.ownStep(stepID)
	if s == nil || r.State.Ended() {
		return nil
	}
	st := v.stepState(s)
	if st == nil || st.AttemptID != attempt || st.State.Ended() || st.InHandler() {
		return nil
	}
	// Allow maxActionCost for evaluating the templates, and the same amount again for reading the
	// rows that they refer to.
	v.transitionBudget = budget.WithLimit(2 * maxActionCost)
	if st.Loop != nil && s.runsPerAgent() {
		return &RenderedAction{AgentTargets: v.watchedTargets(s)}
	}
	var rendered RenderedAction
	var evalErr *evalError
	switch a := s.handler.(type) {
	case *callStep:
		if st.State != job.StepRunning { // the attempt has ended, and the step waits for the next one
			return nil
		}
		rendered.Call, evalErr = a.buildCall(v.attemptScope(s, st.StartedAt))
	case *notifyStep:
		if st.State != job.StepRunning {
			return nil
		}
		rendered.Notify, evalErr = a.buildRequest(v.attemptScope(s, st.StartedAt))
	default:
		return nil
	}
	if evalErr != nil {
		rendered.Error = evalErr.runError(s, "")
	}
	return &rendered
}

// CancelledBeforeSendError returns the error for a call or notify step that was cancelled before its request was
// sent. See LeaderAction.Stopping.
func CancelledBeforeSendError(stepID string) *job.RunError {
	return &job.RunError{Step: stepID, Kind: stoppedErrorKind, Message: "the step was stopped before its request was sent"}
}

// Graph returns all steps, including nested steps, in definition order.
func (d *Definition) Graph() []api.WorkflowStep {
	var nodes []api.WorkflowStep
	var list func(b *branch, within *step)
	list = func(b *branch, within *step) {
		for _, s := range b.steps {
			n := api.WorkflowStep{
				ID: s.id, Kind: s.kind, Name: s.title(), Branch: b.name,
				IsLoop: s.loop != nil, IsRollout: s.runsPerAgent(), HasCompensation: s.compensation != nil, Finally: s.inFinally,
			}
			if within != nil {
				n.ParentStep = within.id
				if n.Branch == "" && len(within.branches) > 1 {
					n.Branch = strconv.Itoa(s.branchIndex + 1)
				}
			}
			for _, need := range s.needs {
				n.Needs = append(n.Needs, need.id)
			}
			switch a := s.handler.(type) {
			case *approvalStep:
				n.Approval = &a.Approval
			case *waitStep:
				n.Signal = a.signalText
			}
			nodes = append(nodes, n)
			for i := range s.branches {
				list(&s.branches[i], s)
			}
			if body := s.loopBody(); body != nil {
				list(&body.mainSteps[0], s)
			}
			for i := range s.gate() {
				list(&s.gate()[i], s)
			}
			for i := range s.catches {
				list(&s.catches[i], s)
			}
			for i := range s.finallySteps {
				list(&s.finallySteps[i], s)
			}
		}
	}
	list(&d.mainSteps[0], nil)
	list(&d.finallySteps[0], nil)
	return nodes
}

// title returns the display name of a step. If the step has none, title falls back to the step's
// job type, workflow, event types, signal or call type. It returns "" if the step has none of these
// either.
func (s *step) title() string {
	if s.displayName != "" {
		return s.displayName
	}
	switch a := s.handler.(type) {
	case *jobStep:
		if a.staticTemplate != nil && a.staticTemplate.Type != "computed" {
			return a.staticTemplate.Type
		}
	case *workflowStep:
		return a.workflow
	case *waitStep:
		if a.event != nil {
			return strings.Join(a.event.Types, ", ")
		}
		return a.signalText
	case *callStep:
		if raw, ok := a.handlerType.constantValue(); ok {
			text, _ := decodeJSONString(raw)
			return text
		}
	}
	return ""
}
