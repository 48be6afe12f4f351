package workflow

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// compensateBatches starts the compensations of the targets of s, newest batch first and one batch
// at a time. It reports whether it has started all of them.
//
// In the compensation's state, Rollout.Batch is the current batch and NextItem counts its visited members.
func (ev *evaluator) compensateBatches(s *step) bool {
	undo := s.compensation
	var members []int64
	var targets *jsonArray
	loop := ev.loopOf(undo)
	for loop.UnstartedCount() > 0 && loop.Rollout.Batch > 0 {
		awaitsNewerBatch := loop.NextItem == 0 && loop.Running > 0
		if awaitsNewerBatch || !ev.mayStart() {
			return false
		}

		loop = ev.mutableStep(undo).Loop
		if targets == nil {
			targets = ev.loopItems(s)
		}
		if members == nil {
			members = ev.batchMembers(s, loop.Rollout.Batch)
		}

		loop.NextItem++
		if loop.NextItem <= int64(len(members)) {
			// Visit the members in reverse. A retried target is in several batches, and only the newest one counts, so
			// skip a target that this round of the compensation has already handled.
			item := members[int64(len(members))-loop.NextItem]
			if earlier := ev.scanItem(undo.id, item); earlier == nil || earlier.Round < loop.Rollout.Round {
				ev.compensateItem(s, ev.itemScope(s, targets, item))
			}
		}

		if loop.NextItem >= int64(len(members)) {
			loop.Rollout.Batch--
			loop.NextItem = 0
			members = nil
		}
	}
	return true
}

// reopenRollout begins a new round, in which the targets that did not succeed start again.
func (ev *evaluator) reopenRollout(s *step, loop *model.LoopProgress) {
	rollout := loop.Rollout
	rollout.Round++

	// The targets that start again are counted again, against the full budgets.
	loop.Unreachable = 0
	loop.Skipped = 0
	loop.Waiting = 0
	rollout.ExcusedFailed = 0
	rollout.ExcusedUnreachable = 0
	rollout.NamedAgents = nil

	// The round begins with the first batch size.
	rollout.SizesUsed = 0
	rollout.BatchRoom = 0

	rollout.AdvancePhase(model.OnRetried)
	if s.compensatedStep != nil {
		// A compensation starts over at the newest batch of the rollout that it undoes.
		rollout.Batch = ev.loopOf(s.compensatedStep).Rollout.Batch
		loop.NextItem = 0
	} else if rollout.Phase == model.RolloutInGate {
		ev.reopenLists(s.gate())
	}
}

// reopenCompletedRollout prepares a completed run to retry the targets that did not succeed in one
// rollout. That is the step with the given ID or, if the ID is "", the first with such targets. The
// steps that follow the rollout keep their results.
func (ev *evaluator) reopenCompletedRollout(id string) *job.Error {
	for s, st := range ev.startedSteps {
		isSelected := id == "" || id == s.id
		if !s.runsPerAgent() || s.isNeverRolledBack() || !isSelected {
			continue
		}
		ranToItsEnd := st.State == job.StepCompleted && st.Catch == 0 && !succeededEarly(st)
		if !ranToItsEnd || st.Loop.Completed >= st.Loop.Total {
			continue
		}

		if later := ev.laterChange(s); later != nil {
			return job.Errorf(job.Conflict, "wrong_state", "step %s of run %d cannot be retried, because its work would happen after that of the later step %s",
				s.id, ev.run.ID, later.id).
				WithHint("start a new run for the agents that did not succeed; if the last step is an agents step, you can also retry it alone with %s",
					job.ActionRetryRunFrom.On(ev.run.ID).AsCommand())
		}

		for ; s != nil; s = s.parentGroup {
			ev.markInterrupted(s)
		}
		ev.status.Output = nil
		ev.status.OutputOmitted = false
		return nil
	}
	return job.Errorf(job.Conflict, "wrong_state", "run %d has completed and cannot be retried", ev.run.ID).
		WithHint("a completed run can be retried only if an agents step has targets that did not succeed; start a new run instead")
}

// laterChange returns a step that ended after the rollout s and has work to compensate, is a rollout or
// has child runs, which may contain one. It returns nil if there is none. Repeating s after such a step
// would change machines, and later roll them back, in the wrong order.
func (ev *evaluator) laterChange(s *step) *step {
	var groups []*step
	for group := s.parentGroup; group != nil; group = group.parentGroup {
		groups = append(groups, group)
	}

	for other, st := range ev.startedSteps {
		if other.inFinally || st.EndOrder <= ev.stepState(s).EndOrder || slices.Contains(groups, other) {
			continue
		}
		mayHaveRolledOut := st.StartCount > 0 && (other.runsPerAgent() || other.startsRuns())
		if st.CompensationCount > 0 || mayHaveRolledOut {
			return other
		}
	}
	return nil
}
