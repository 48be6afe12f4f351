package scheduler

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// DryRunResult predicts how a job would be scheduled if it were submitted.
type DryRunResult struct {
	// Reasons lists why the job would wait, as in Explain. If the job would be dispatched
	// immediately, Reasons is empty and Agent is the ID of the chosen agent.
	Reasons []WaitReason `json:"reasons,omitempty"`
	Agent   string       `json:"agent,omitempty"`
	// PlacementReason is a clause that explains why the job's placement strategy chose Agent. It is
	// empty for the default strategy, which chooses the least loaded agent.
	PlacementReason string `json:"placed,omitempty"`
}

// DryRun predicts how a job with the given spec would be scheduled if it became ready now. It
// changes no state.
//
// It returns job.ErrNotLeader if this node is not the leader.
func (s *Scheduler) DryRun(ctx context.Context, namespace string, spec *model.Spec) (DryRunResult, error) {
	t := s.termForRead()
	if t == nil {
		return DryRunResult{}, job.ErrNotLeader
	}

	row := &model.Job{Namespace: namespace, Spec: spec}
	matches, err := t.matchSelectorForExplain(ctx, row)
	if err != nil {
		return DryRunResult{}, err
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	return t.waitExplainer.dryRun(row, matches), nil
}

func (ex *waitExplainer) dryRun(row *model.Job, matches selectorMatchResult) (result DryRunResult) {
	agentReasons, free := ex.findAgentOrReasons(row, matches)
	result.Reasons = append(ex.explainNewGroup(groupKeyOf(row)), agentReasons...)
	if len(result.Reasons) == 0 && free != nil {
		result.Agent = free.id
		result.PlacementReason = ex.explainPlacement(row, free)
	}
	return result
}

// explainNewGroup returns the gates, limits and tenants that a job would wait for if it is not in memory.
func (ex *waitExplainer) explainNewGroup(k groupKey) []WaitReason {
	// Gates check groups, not jobs, so create a temporary empty group to stand in for the job. An
	// empty group sorts after all pending jobs, which is where a new job would be.
	g := &readyGroup{
		key:         k,
		jobWindow:   window.Window{HoldsAllJobs: true},
		constraints: ex.limiters.retainConstraints(k),
	}
	if g.constraints != nil {
		defer ex.limiters.unrefConstraints(g.constraints)
	}

	reasons := ex.explainGates(g)
	for _, c := range ex.readyGroups.classesByKey {
		queueLink := c.fairQueueLinks[k.queue]
		if queueLink == nil || !c.serves(requirementOf(k)) {
			continue
		}
		if fairnessReasons := ex.readyGroups.explainFairness(g, queueLink.fairQueue); len(fairnessReasons) > 0 {
			return append(reasons, fairnessReasons...)
		}
	}
	return reasons
}
