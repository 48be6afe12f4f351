package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// rolloutReach describes the agents that a rollback or a retry would work on.
type rolloutReach struct {
	agents map[string]bool
	// openWorkflow is the rollout's workflow, if one of its steps has yet to choose its targets. That step may
	// reach any agent that a newer run of the workflow has changed.
	openWorkflow string
	// lock is set if the cluster itself skips the agents that a newer rollout with that lock has changed.
	lock string
}

// confirmRollback asks for confirmation if a rollback could undo the work of a newer rollout. It reports
// whether it asked, and returns an error if the user declined.
func (a *app) confirmRollback(ctx context.Context, id job.ID) (asked bool, err error) {
	run, err := a.client.Runs.Get(ctx, id)
	if err != nil {
		return false, err
	}
	agents, err := a.changedAgents(ctx, run)
	if err != nil {
		return false, err
	}
	return a.confirmIfSuperseded(ctx, id, "rollback", rolloutReach{agents: agents})
}

// confirmRetry asks for confirmation if run is a rollout whose retry could undo the work of a newer one.
// from is the step to retry from, or "". It returns an error if the user declined.
func (a *app) confirmRetry(ctx context.Context, run *api.Run, from string) error {
	if !isRollout(run) || !run.State.Ended() {
		return nil
	}
	status, err := a.loadRolloutStatus(ctx, run)
	if err != nil {
		return err
	}

	reach := rolloutReach{agents: map[string]bool{}, lock: requestedLock(run)}
	repeatsRollback := isRollbackIncomplete(run) && from == ""
	hasTargets := map[string]bool{}
	for _, step := range status.Steps {
		hasTargets[step.Step] = len(step.Targets) > 0
		for _, target := range step.Targets {
			runsAgain := from != "" || target.State != api.TargetSucceeded || target.Rollback != ""
			if repeatsRollback {
				runsAgain = isChanged(target)
			}
			if runsAgain {
				reach.agents[target.Agent] = true
			}
		}
	}

	lacksTargets := func(s api.WorkflowStep) bool { return s.IsRollout && !hasTargets[s.ID] }
	if !repeatsRollback && slices.ContainsFunc(run.Graph, lacksTargets) {
		reach.openWorkflow = run.Workflow
	}
	_, err = a.confirmIfSuperseded(ctx, run.ID, "retry", reach)
	return err
}

// confirmIfSuperseded asks for confirmation if a rollout that is newer than id has changed an agent within reach.
// action is a noun for the question.
func (a *app) confirmIfSuperseded(ctx context.Context, id job.ID, action string, reach rolloutReach) (asked bool, err error) {
	for newer, err := range a.client.Runs.List(ctx, client.RunListOptions{Tags: []string{api.RolloutTag}, Linearizable: true}) {
		if err != nil {
			return false, err
		}
		if newer.ID <= id { // the list is ordered newest first
			break
		}

		newer, err = a.client.Runs.Get(ctx, newer.ID)
		if err != nil {
			return false, err
		}
		if reach.lock != "" && reach.lock == requestedLock(newer) {
			continue
		}

		newerAgents, err := a.changedAgents(ctx, newer)
		if err != nil {
			return false, err
		}
		for _, agent := range slices.Sorted(maps.Keys(newerAgents)) {
			if reach.agents[agent] || newer.Workflow == reach.openWorkflow {
				question := fmt.Sprintf("rollout %d is newer and has also worked on agent %s, so this %s could undo its work and that of any other newer rollout. Continue?",
					newer.ID, agent, action)
				return true, a.requireConfirmation(ctx, question)
			}
		}
	}
	return false, nil
}

// requestedLock returns the lock of a rollout that POST /v1/rollouts has started, or "".
func requestedLock(run *api.Run) string {
	var input struct{ Agents struct{ Lock string } }
	if !model.IsGeneratedWorkflow(run.Workflow) || json.Unmarshal(run.RunSpec.Input, &input) != nil {
		return ""
	}
	return input.Agents.Lock
}

// changedAgents returns the agents on which a rollout has started work that it has not rolled back.
func (a *app) changedAgents(ctx context.Context, run *api.Run) (map[string]bool, error) {
	status, err := a.loadRolloutStatus(ctx, run)
	if err != nil {
		return nil, err
	}

	agents := map[string]bool{}
	for _, step := range status.Steps {
		for _, target := range step.Targets {
			if isChanged(target) {
				agents[target.Agent] = true
			}
		}
	}
	return agents, nil
}

func isChanged(target api.RolloutTarget) bool {
	hasStarted := target.Job != 0 || target.Run != 0
	return hasStarted && target.Rollback != api.RollbackRestored
}
