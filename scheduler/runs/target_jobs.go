package runs

import (
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/workflow"
)

// maxTargetsReadSingly is the size of the largest rollout whose targets are read one by one.
const maxTargetsReadSingly = 100

// runningTargets returns the rows of the running targets. A query needs a flush first, which would be too
// expensive every second for each of many small rollouts.
func (w *targetWatch) runningTargets(e *runEnv) (targets []*model.RunItem) {
	if len(w.agents) > maxTargetsReadSingly {
		return e.runningItems(w.action.step)
	}
	for index := range int64(len(w.agents)) {
		if target := e.Item(w.action.step, index+1); target != nil && target.State == job.StepRunning {
			targets = append(targets, target)
		}
	}
	return targets
}

// cancelBlockedJobs returns the commands that cancel the pending jobs that their targets cannot run. It skips
// dispatched jobs, which become pending again when their leases expire.
func (w *targetWatch) cancelBlockedJobs(env *runEnv) (items []command.Item) {
	for _, target := range w.runningTargets(env) {
		agent := w.agentOf(target)
		if len(items) >= maxTargetCommands || agent == "" {
			continue
		}

		env.eachOpenJob(target.Job, target.Child, func(j *model.Job) {
			if j.State != job.Pending || !selector.IsRestrictedToAgent(j.Requires, agent) {
				return
			}
			if kind, reason := w.whyBlocked(env, target, j); kind != "" {
				items = append(items, command.Item{
					Namespace: j.Namespace,
					Command:   &command.Cancel{Job: j.ID, Reason: reason, ExpectedRev: j.Rev, TargetErrorKind: kind},
				})
			}
		})
	}
	return items
}

// whyBlocked returns the error for a pending job that its target cannot run. kind is "" if the job should
// keep waiting.
func (w *targetWatch) whyBlocked(env *runEnv, target *model.RunItem, j *model.Job) (kind, reason string) {
	agent := env.Agent(w.agentOf(target))
	switch {
	case agent.IsRetired():
		return model.AgentUnreachableErrorKind, workflow.RetiredAgentMessage
	case agent == nil || agent.Status != job.AgentReady:
		if w.isUnreachable(target.Item) {
			return model.AgentUnreachableErrorKind, "the agent has been offline or draining for " + w.unreachableAfter.String()
		}
	case agent.CordonBlocks(j.PinnedVersion != "") && j.RestoresAgent != agent.ID: // a cordon does not stop a rollback
		return model.AgentUnreachableErrorKind, "the agent is cordoned"
	case agent.PendingStop == nil: // a restart may add the missing handler
		if reason := whyUnsuitable(env, agent, j); reason != "" {
			return model.AgentUnsuitableErrorKind, reason
		}
	}
	return "", ""
}

// whyUnsuitable explains why the configuration of a connected agent excludes a job, or returns "".
func whyUnsuitable(env *runEnv, agent *model.Agent, j *model.Job) string {
	switch {
	case !agent.Handles(j.Type) && j.Type == "exec":
		return "the agent does not run commands; start it with --exec, or add type=exec to the selector"
	case !agent.Handles(j.Type):
		return fmt.Sprintf("the agent does not handle job type %q; add the handler, or add type=%s to the selector", j.Type, j.Type)
	case !slices.Contains(agent.Queues, j.Queue):
		return fmt.Sprintf("the agent does not serve queue %q; choose another queue, or add queue=%s to the selector", j.Queue, j.Queue)
	}

	requires, err := selector.Parse(j.Requires)
	if err != nil {
		return ""
	}
	// The gauges are left out, because they change by themselves. A match that depends on them is undecided.
	agents := []selector.AgentAttributes{{Agent: agent}}
	found, err := requires.SelectTargets(env.ctx, agents)
	if err != nil || len(found.Matching)+len(found.Undecided) > 0 {
		return ""
	}
	return fmt.Sprintf("the agent does not match the job's requires option, %.200s", j.Requires)
}
