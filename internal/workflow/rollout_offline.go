package workflow

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// unreachableAfter returns the shortest unreachable_after of the rollouts that enclose the work of s, or zero.
func (ev *evaluator) unreachableAfter(s *step) job.Duration {
	outer := ev.run.UnreachableAfter
	st := ev.stepState(s)
	if st == nil || st.Loop == nil || st.Loop.Rollout == nil {
		return outer
	}

	own := st.Loop.Rollout.UnreachableAfter
	return min(own, cmp.Or(outer, own))
}

// offlineItemState returns the state of a target that cannot start on a, which is nil if it is not registered.
func offlineItemState(r *model.Rollout, a *model.Agent) job.RunStepState {
	switch {
	case r.Offline == skipOffline:
		return job.StepSkipped
	case r.Offline == waitOffline && !a.IsRetired(): // a retired agent's machine may return, but under another ID
		return job.StepWaiting
	}
	return job.StepFailed
}

// RetiredAgentMessage explains why a target cannot run after its agent has shut down with a generated ID.
const RetiredAgentMessage = "the agent has shut down, and will have another ID when it restarts; give it a fixed ID with --id, and start a new rollout"

func offlineError(id string, agent *model.Agent) *job.RunError {
	text := "the agent is not registered"
	switch {
	case agent == nil:
	case agent.IsRetired():
		text = RetiredAgentMessage
	case agent.Status == job.AgentLeft:
		text = "the agent has shut down"
	case agent.Available() && agent.Cordoned != nil:
		text = "the agent is cordoned"
	default:
		text = "the agent is " + agent.Status.String()
	}
	return &job.RunError{Agent: id, Kind: model.AgentUnreachableErrorKind, Message: text}
}

// setAsideTarget records that target n is offline. earlier is its row from an earlier try, or nil.
//
// If the target has done no work yet, the "offline" option decides whether it is skipped, waits or counts as
// unreachable. If an earlier try did work, the target either waits or counts as failed again.
func (ev *evaluator) setAsideTarget(s *step, n int64, id string, agent *model.Agent, earlier *model.RunItem) {
	rollout := ev.loopOf(s).Rollout
	row := *cmp.Or(earlier, new(model.RunItem))    // keep what a rollback or a retry needs
	ev.startsLeft--                                // nothing starts, but the row counts toward the transition's limit
	isRemoved := agent == nil && rollout.Round > 1 // removing an agent is how an operator lets a retry continue without it
	row.State = offlineItemState(rollout, agent)
	if isRemoved {
		row.State = job.StepSkipped
	}

	switch {
	case earlier == nil || !didWork(earlier):
		row.Error = offlineError(id, agent)
		row.Error.Step = s.id
		row.Error.Item = n
	case row.State != job.StepWaiting: // the machine may be half changed, so the earlier failure stands
		failure := *cmp.Or(row.Error, offlineError(id, agent))
		if wasStopped(earlier.State, earlier.Error) {
			failure.Kind = job.StepFailed.String()
		}
		row.State = job.StepFailed
		row.Error = &failure
		if isRemoved {
			ev.mutableStep(s).Loop.Rollout.ExcusedFailed++
		}
		ev.countFailedTarget(s, n, id, row)
		return
	}
	ev.countTargetWithoutWork(s, n, row)
}

// handleTargetOnline makes a waiting target due.
func (ev *evaluator) handleTargetOnline(m *model.RunMessage) {
	s := ev.def.ownStep(m.Step)
	if !ev.isWorking(s) || ev.stepState(s).AttemptID != m.AttemptID || m.Item >= ev.loopOf(s).NextItem {
		return
	}
	stored := ev.scanItem(s.id, m.Item)
	stillWaiting := stored != nil && stored.State == job.StepWaiting && stored.Round == ev.loopOf(s).Rollout.Round
	if !stillWaiting {
		return
	}

	loop, row := ev.mutableStep(s).Loop, *stored
	// Move the scan for due targets to this one, unless a scan in progress is going to reach it anyway.
	onlyNewTargetsAreDue := loop.UnstartedCount() == loop.Total-loop.NextItem+1
	if onlyNewTargetsAreDue || m.Item < loop.RetryFromItem {
		loop.RetryFromItem = m.Item
	}
	loop.Waiting--
	row.Round = 0 // rounds start at 1, so isDue is now true
	ev.putItem(s.id, m.Item, row)
}

// noteLostAgent changes the error of a target's run from "unreachable" to "lost" if the run had
// already done some work. The rollout then counts the target as a failure, because that work may be
// the reason why the agent is gone.
func (ev *evaluator) noteLostAgent() {
	cause := ev.status.Error
	if cause == nil || cause.Kind != model.AgentUnreachableErrorKind || cause.Agent != "" {
		return
	}

	for s, st := range ev.startedSteps {
		if s.startsWork() && !s.inFinally && mayHaveReachedAgent(st) {
			ev.status.Error = new(*cause)
			ev.status.Error.Kind = model.AgentLostErrorKind
		}
	}
}

// mayHaveReachedAgent reports whether a step may have run something on its agent. A step that only found the
// agent unreachable, or was stopped, does not count.
func mayHaveReachedAgent(st *model.RunStep) bool {
	if st.Repetitions > 0 || st.Loop != nil && st.Loop.Completed > 0 {
		return true
	}
	kind := cmp.Or(st.CaughtError, st.Error, new(job.RunError)).Kind
	return st.StartCount > 0 && kind != model.AgentUnreachableErrorKind && kind != stoppedErrorKind
}
