package runs

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// agentsDueInOlderRollouts returns the agents on which an older rollout with the given lock will start as soon as
// they are connected. The given step of e.run lets it go first, because it would otherwise be superseded there.
//
// Safety does not depend on this. A rollout that is paused, in a gate or in a full batch delays no other.
func (t *leaderTerm) agentsDueInOlderRollouts(e *runEnv, step, lock string) map[string]bool {
	if lock == "" {
		return nil
	}

	agents := map[string]bool{}
	root := e.rootID(e.run)
	startedAt := e.run.Step(step).StartedAt
	for key := range t.targetWatches.Range {
		watch, _ := key.(*targetWatch)
		other, otherEnv := e.Run(watch.action.run)
		if other == nil || other.Namespace != e.run.Namespace || watch.progress(other) == nil {
			continue
		}

		otherStep := other.Step(watch.action.step)
		isOlder := cmp.Or(cmp.Compare(e.rootID(other), root), cmp.Compare(otherStep.StartedAt, startedAt)) < 0
		if isOlder && otherStep.Loop.Rollout.Lock == lock && hasRoomForTarget(otherStep.Loop) {
			otherEnv.EachItem(watch.action.step, job.StepWaiting, func(target *model.RunItem) bool {
				agents[watch.agentOf(target)] = true
				return true
			})
		}
	}
	return agents
}

func hasRoomForTarget(l *model.LoopProgress) bool {
	return l.Rollout.Phase != model.RolloutInGate && (l.Running == 0 || l.Rollout.BatchRoom > 0)
}

// rootID returns the ID of the top-level run that contains r.
func (e *runEnv) rootID(r *model.Run) job.ID {
	root, err := r.Root(func(id job.ID) (*model.Run, error) { return e.term.Machine.WorkflowRun(e.ctx, id) })
	e.recordFirstErr(ignoreNotFound(err))
	return root.ID
}
