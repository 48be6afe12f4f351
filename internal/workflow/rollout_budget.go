package workflow

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// maxNamedAgents is the number of agents that an error message names.
const maxNamedAgents = 10

// isOverBudget reports whether too many targets have failed or were unreachable. A target's failed
// rollback is never tolerated.
func isOverBudget(st *model.RunStep) bool {
	loop, rollout := st.Loop, st.Loop.Rollout
	tooManyFailed := loop.Failed-rollout.ExcusedFailed > rollout.Tolerated
	tooManyUnreachable := loop.Unreachable-rollout.ExcusedUnreachable > rollout.ToleratedUnreachable
	return tooManyFailed || tooManyUnreachable || isFailedRollback(st.Error)
}

// achievedNothing reports whether a rollout that has ended within its budgets must fail anyway. A sample of
// the agents is usually a canary, so it needs a success. A survey tolerates every failure, so it fails only if
// it skipped every agent. Any other rollout must have reached at least one agent.
func achievedNothing(loop *model.LoopProgress) bool {
	switch {
	case loop.Rollout.IsSample:
		return loop.Completed == 0
	case loop.Rollout.IsSurvey:
		return loop.Skipped == loop.Total
	}
	return loop.Skipped+loop.Unreachable == loop.Total
}

// mustPause reports whether a rollout is over budget, and an operator may accept its failures.
func mustPause(st *model.RunStep) bool {
	return isOverBudget(st) && st.Loop.Rollout.PauseOverBudget && !isFailedRollback(st.Error)
}

// budgetError returns the error of a rollout that is over budget.
func (ev *evaluator) budgetError(s *step, st *model.RunStep) *job.RunError {
	loop, rollout := st.Loop, st.Loop.Rollout
	if loop.Failed-rollout.ExcusedFailed > rollout.Tolerated || isFailedRollback(st.Error) {
		return st.Error
	}

	names, fix := slices.Clone(rollout.NamedAgents), "connect or remove them"
	for i, id := range names {
		if agent := ev.env.Agent(id); agent != nil && agent.Available() && agent.Cordoned != nil {
			names[i] += " (cordoned)"
			fix = "connect, uncordon or remove them"
		}
	}
	count := loop.Unreachable - rollout.ExcusedUnreachable
	return &job.RunError{
		Step:  s.id,
		Agent: rollout.NamedAgents[0],
		Kind:  model.AgentUnreachableErrorKind,
		Message: fmt.Sprintf(
			"%d of %d agents are unreachable, but the step tolerates %d: %s; %s, or set the offline option to skip or wait",
			count, loop.Total, rollout.ToleratedUnreachable, listAgents(names, count), fix),
	}
}

// nameAgent adds an agent to the list that error messages show.
func nameAgent(r *model.Rollout, id string) {
	if len(r.NamedAgents) < maxNamedAgents {
		// Clip forces a copy, because the stored row may share the array.
		r.NamedAgents = append(slices.Clip(r.NamedAgents), id)
	}
}

// listAgents formats names, which are the first of count agents.
func listAgents(names []string, count int64) string {
	text := strings.Join(names, ", ")
	if more := count - int64(len(names)); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// pauseOverBudget pauses the run, and gives the rollout a new budget for when the run resumes. In a
// loop iteration, it pauses the run that the user can resume.
func (ev *evaluator) pauseOverBudget(s *step) {
	if ev.isPaused() { // resuming an unrelated pause must not accept these failures
		return
	}

	st := ev.mutableStep(s)
	reason := "step " + s.id + " exceeded its budget: " + ev.budgetError(s, st).Message
	message := model.RunMessage{Kind: model.RunPause, Text: truncateStepMessage(reason)}
	rollout := st.Loop.Rollout
	rollout.ExcusedFailed = st.Loop.Failed
	rollout.ExcusedUnreachable = st.Loop.Unreachable
	rollout.NamedAgents = nil
	st.Error = nil

	// With no targets left and its failures excused, the step would otherwise end before the run resumes.
	if st.Loop.UnstartedCount()+st.Loop.Waiting == 0 {
		rollout.AdvancePhase(model.OnPaused)
	}

	if ev.def.isLoopBody() {
		// Ask the top-level run to pause. Also pause this iteration at once, as if its parent had already forwarded
		// that pause, so that resuming the top-level run resumes it.
		ev.send(ev.rootView().run.ID, message)
		message.Run = ev.run.Parent.Run
	}
	ev.pause(&message)
	ev.startsEnabled = false
}
