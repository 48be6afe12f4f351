package workflow

import (
	"cmp"
	"strconv"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
)

// LeaderActions returns the actions that the leader itself must perform for a run's unfinished
// steps. An action does one of the following:
//   - It calls agents.
//   - It sends an HTTP request.
//   - It waits for an event.
//   - It watches the target agents of a rollout.
//
// LeaderActions evaluates no templates; see RenderAction.
func (d *Definition) LeaderActions(r *model.Run, env Env) []LeaderAction {
	return newRunView(d, r, env).leaderActions()
}

func (v *runView) leaderActions() (actions []LeaderAction) {
	if !v.def.hasLeaderActions || v.status.State.Ended() {
		return nil
	}

	for _, s := range v.def.steps {
		kind := v.actionKind(s)
		if kind == 0 {
			continue
		}

		st := v.stepState(s)
		action := LeaderAction{
			Step:     s.id,
			Attempt:  st.AttemptID,
			Kind:     kind,
			Unsent:   st.Unsent,
			Stopping: s.runsOnLeader() && st.Stopping != 0,
		}
		if wait, ok := s.handler.(*waitStep); ok {
			action.Event = &EventFilter{
				Types:       wait.event.Types,
				condition:   wait.event.condition,
				waitingStep: s,
				waitingRun:  v,
			}
		}
		actions = append(actions, action)
	}
	return actions
}

// actionKind returns the kind of action that s needs now, or zero.
func (v *runView) actionKind(s *step) LeaderActionKind {
	switch {
	case s.waitsForEvent() && v.isWaiting(s):
		// An iteration starts no steps while it synchronizes its signals. An event must not decide
		// a race in the meantime, because it could not do so outside a loop.
		if v.status.SignalSync == 0 || !s.isInRace() {
			return EventAction
		}
	case !v.isWorking(s): // the other actions apply only to a running step
	case s.kind == "call":
		return CallAction
	case s.kind == "notify":
		return NotifyAction
	case s.runsPerAgent() && v.loopOf(s) != nil && !v.isPaused():
		return WatchAction
	}
	return 0
}

// RenderAction returns the data of the Action that has the given Step and Attempt. It returns nil
// if that attempt has ended, or if the action is an EventAction.
//
// It may be called long after the step started. The templates still have the same values, because
// they can read only finished steps, and now() and uuid() derive from the stored state. The only
// exceptions are run.state and run.error, which are always current.
func (d *Definition) RenderAction(r *model.Run, env Env, stepID string, attempt int) *RenderedAction {
	v, s := newRunView(d, r, env), d.ownStep(stepID)
	if !v.isWorking(s) || v.stepState(s).AttemptID != attempt {
		return nil
	}

	st := v.stepState(s)
	v.transitionBudget = budget.WithLimit(maxTransitionCost)
	var rendered RenderedAction
	var evalErr *evalError
	switch handler := s.handler.(type) {
	case *callStep:
		rendered.Call, evalErr = handler.buildCall(v.attemptScope(s, st.StartedAt))
	case *notifyStep:
		rendered.Notify, evalErr = handler.buildRequest(v.attemptScope(s, st.StartedAt))
	default: // a rollout or its compensation
		rendered.AgentTargets = &AgentTargets{
			AgentIDs:         v.targetList(cmp.Or(s.compensatedStep, s)),
			UnreachableAfter: st.Loop.Rollout.UnreachableAfter,
		}
	}

	if evalErr != nil {
		rendered.Error = evalErr.runError(s, "")
	}
	return &rendered
}

// CancelledBeforeSendError returns the error for a call or notify step that was cancelled before its request was
// sent. See LeaderAction.Stopping.
func CancelledBeforeSendError(stepID string) *job.RunError {
	return &job.RunError{
		Step:    stepID,
		Kind:    stoppedErrorKind,
		Message: "the step was stopped before its request was sent",
	}
}

// Graph returns all steps, including nested steps, in definition order.
func (d *Definition) Graph() []api.WorkflowStep {
	var nodes []api.WorkflowStep
	var addSteps func(list *branch, parent *step)
	addSteps = func(list *branch, parent *step) {
		for _, s := range list.steps {
			node := api.WorkflowStep{
				ID:              s.id,
				Kind:            s.kind,
				Name:            s.title(),
				Branch:          list.name,
				IsLoop:          s.loop != nil,
				IsRollout:       s.runsPerAgent(),
				HasCompensation: s.compensation != nil,
				Finally:         s.inFinally,
			}

			if parent != nil {
				node.ParentStep = parent.id
				if node.Branch == "" && len(parent.branches) > 1 {
					node.Branch = strconv.Itoa(s.branchIndex + 1)
				}
			}
			for _, need := range s.needs {
				node.Needs = append(node.Needs, need.id)
			}
			switch handler := s.handler.(type) {
			case *approvalStep:
				node.Approval = &handler.Approval
			case *waitStep:
				node.Signal = handler.signalText
			}

			nodes = append(nodes, node)
			for _, nested := range s.nestedLists() {
				addSteps(&nested, s)
			}
		}
	}

	addSteps(&d.mainSteps[0], nil)
	addSteps(&d.finallySteps[0], nil)
	return nodes
}

// title returns the display name of a step. If the step has none, title falls back to the step's
// job type, workflow, event types, signal or call type. It returns "" if the step has none of these
// either.
func (s *step) title() string {
	if s.displayName != "" {
		return s.displayName
	}
	switch handler := s.handler.(type) {
	case *jobStep:
		if handler.staticTemplate != nil && handler.staticTemplate.Type != computedType {
			return handler.staticTemplate.Type
		}
	case *workflowStep:
		return handler.workflow
	case *waitStep:
		if handler.event != nil {
			return strings.Join(handler.event.Types, ", ")
		}
		return handler.signalText
	case *callStep:
		return handler.handlerType.constantText()
	}
	return ""
}
