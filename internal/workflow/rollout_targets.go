package workflow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// IsRollout reports whether the workflow has a step with an "agents" field, other than a call.
func (d *Definition) IsRollout() bool { return d.root.isRollout }

// HasCompensation reports whether a rollback of the workflow can have anything to do.
func (d *Definition) HasCompensation() bool { return d.hasCompensation }

// CanRunPerTarget reports whether the workflow can be the work of a rollout's target. It cannot if it has
// an "agents" step outside a group with "pin: false".
func (d *Definition) CanRunPerTarget() bool {
	for _, s := range d.stepsByID {
		if s.runsPerAgent() && s.compensatedStep == nil && !s.inUnpinnedGroup {
			return false
		}
	}
	return true
}

// Targets returns the targets of a run's step with an "agents" field, in the order in which they were
// planned. If stepID is "", it uses the latest such step to have started. The list is empty if the step
// has not chosen its targets.
func (d *Definition) Targets(r *model.Run, env Env, stepID string) (*api.RolloutTargets, *job.Error) {
	v := newRunView(d, r, env)
	s := v.findRollout(stepID)
	if s == nil {
		name := "no step"
		if stepID != "" {
			name = fmt.Sprintf("no step %.100q", stepID)
		}
		return nil, job.Errorf(job.NotFound, "step_not_found", "run %d has %s with an agents field", r.ID, name).
			WithHint("if the step is in a loop or a child workflow, use the ID of that child run")
	}

	result := &api.RolloutTargets{Step: s.id, Targets: []api.RolloutTarget{}}
	st := v.stepState(s)
	if st == nil || st.Loop == nil {
		return result, nil
	}

	result.UnreachableAfter = st.Loop.Rollout.UnreachableAfter
	v.eachTarget(s, func(target api.RolloutTarget, _ *model.RunItem) bool {
		result.Targets = append(result.Targets, target)
		return true
	})
	if int64(len(result.Targets)) != st.Loop.Total { // a read failed
		return result, nil
	}

	batch := int64(0)
	v.eachItem(s.batchRowStep(), st.Loop.Rollout.Batch, func(row *model.RunItem) bool {
		batch++
		for _, n := range decodeBatch(row) {
			if n <= st.Loop.Total { // the rows are read later than the run, and a retry may have replaced them
				result.Targets[n-1].Batch = batch
			}
		}
		return true
	})

	planBatches(*st.Loop.Rollout, result.Targets)
	if undo := s.compensation; undo != nil && v.stepState(undo) != nil {
		addRollbackResults(env, undo, result.Targets)
	}
	return result, nil
}

// findRollout returns the step that Targets describes, or nil.
func (v *runView) findRollout(stepID string) (found *step) {
	for _, s := range v.def.steps {
		if !s.runsPerAgent() || s.compensatedStep != nil {
			continue
		}
		// By default, take the last main rollout that has started. If none has, take the first rollout.
		isLatest := found == nil || !s.inFinally && v.loopOf(s) != nil
		isDefault := stepID == "" && !s.inGate && isLatest
		if isDefault || s.id == stepID {
			found = s
		}
	}
	return found
}

func addRollbackResults(env Env, undo *step, targets []api.RolloutTarget) {
	env.EachItem(undo.id, 0, func(row *model.RunItem) bool {
		target := &targets[row.Item-1]
		target.RollbackJob = row.Job
		target.RollbackRun = row.Child
		switch row.State {
		case job.StepRunning:
			target.Rollback = api.RollbackRunning
		case job.StepCompleted:
			target.Rollback = api.RollbackRestored
		default:
			target.Rollback = api.RollbackFailed
			target.RollbackError = row.Error
		}
		return true
	})
}

// targetList returns the agent IDs that s, a rollout that has started, has recorded.
func (v *runView) targetList(s *step) (ids []string) {
	if row := v.scanItem(s.id, model.ItemListRunItemNumber); row != nil {
		_ = json.Unmarshal(row.Output, &ids) // startRollout wrote it
	}
	return ids
}

// eachTarget calls visit for each target of s, until visit returns false. The row is nil if the target has
// none. It does not set the target's batch or rollback.
func (v *runView) eachTarget(s *step, visit func(api.RolloutTarget, *model.RunItem) bool) {
	st := v.stepState(s)
	ids := v.targetList(s)
	n := int64(0)
	ended := st.State.Ended() || st.InHandler()

	v.eachItem(s.id, int64(len(ids)), func(row *model.RunItem) bool {
		n++
		target := api.RolloutTarget{Agent: ids[n-1], State: api.TargetPending}
		switch {
		case n < st.Loop.NextItem && row != nil:
			target.Job = row.Job
			target.Run = row.Child
			if ended || !isDue(row, st.Loop.Rollout) {
				target.State = targetState(row, ended)
				target.Error = row.Error
			}
			return visit(target, row)
		case ended:
			target.State = api.TargetSkipped
			target.Error = stoppedError(s, "the step ended before the agent's turn")
		}
		return visit(target, nil)
	})
}

// targetState returns the state of a target that has a row. ended is true if the rollout has ended.
func targetState(row *model.RunItem, ended bool) api.TargetState {
	switch {
	case row.State == job.StepCompleted:
		return api.TargetSucceeded
	case row.State == job.StepRunning:
		return api.TargetRunning
	case row.State == job.StepSkipped:
		return api.TargetSkipped
	case row.State == job.StepWaiting && !ended:
		return api.TargetWaiting
	case !didWork(row):
		return api.TargetUnreachable
	case row.Error != nil && slices.Contains([]string{model.AgentLostErrorKind, "lost", "unknown"}, row.Error.Kind):
		return api.TargetUnknown
	}
	return api.TargetFailed
}

// targetResults returns the value of steps.ID.agents, an object that maps each agent ID to the
// target's state, output and error.
func (v *runView) targetResults(s *step) (job.JSON, *evalError) {
	loop := v.loopOf(s)
	if loop == nil {
		return job.JSON("{}"), nil
	}

	var object []byte
	var evalErr *evalError
	fits := loop.Total <= maxCombinedItems && v.transitionBudget.Spend(2*combineItemCost*int(loop.Total))
	if fits {
		v.eachTarget(s, func(target api.RolloutTarget, row *model.RunItem) bool {
			var output job.JSON
			output, evalErr = itemOutput(s, row)
			failure := jsonNull
			if target.Error != nil {
				failure = errorJSON(target.Error)
			}

			entry := fmt.Appendf(nil, `{"state":%q,"output":%s,"error":%s}`, target.State, output, failure)
			object = appendField(object, target.Agent, entry)
			fits = evalErr == nil && len(object) <= maxCombinedOutputBytes &&
				v.transitionBudget.Spend(itemResultBytes(row)/scannedBytesPerCostUnit)
			return fits
		})
	}

	if !fits {
		return nil, cmp.Or(evalErr, outputTooLarge(s))
	}
	return orNull(object), nil
}

// agentJSON returns the value of the "agent" variable.
func (sc *evalScope) agentJSON() (job.JSON, *evalError) {
	agent := sc.agent()
	if agent == nil {
		return nil, evalErrorf(`agent is only available in a step with "agents", and in the steps and workflows that it runs`)
	}

	labels, _ := json.Marshal(agent.Labels.Map()) // strings can always be encoded
	if len(agent.Labels) == 0 {
		labels = []byte("{}")
	}
	sc.expressionBudget.Spend(len(labels) / copiedBytesPerCostUnit)
	return appendField(appendField(nil, "id", appendQuoted(nil, agent.ID)), "labels", labels), nil
}

// batchJSON returns the value of the "batch" variable, which describes the batch before a gate.
func (sc *evalScope) batchJSON() (job.JSON, *evalError) {
	s := enclosingGateOwner(sc.step)
	v := sc.viewOf(s.definition)
	if v == nil || v.loopOf(s) == nil {
		return nil, errNoEnclosingRun
	}

	rollout := v.loopOf(s).Rollout
	targets := v.targetList(s)
	ids := []string{}
	if int64(len(targets)) != v.loopOf(s).Total { // a read failed
		return nil, errNoEnclosingRun
	}

	listed := map[int64]bool{}
	// List the current batch. No gate runs between a failed batch and its retry, so some earlier batches may never
	// have been checked by one. Add the targets that succeeded in those batches.
	for batch := rollout.Batch; batch > rollout.GatedBatch; batch-- {
		for _, n := range v.batchMembers(s, batch) {
			if !listed[n] && (batch == rollout.Batch || v.hasTargetSucceeded(s, n)) {
				listed[n] = true
				ids = append(ids, targets[n-1])
			}
		}
	}

	raw, _ := json.Marshal(map[string]any{"number": rollout.Batch, "agents": ids, "canary": !rollout.CanaryPassed()})
	sc.raiseLimitIfLarge(len(raw))
	sc.expressionBudget.Spend(len(targets))
	return raw, nil
}

func (v *runView) hasTargetSucceeded(s *step, n int64) bool {
	row := v.scanItem(s.id, n)
	return row != nil && row.State == job.StepCompleted
}

// describeRollout returns the sentences that explain an unfinished rollout or its compensation.
func (v *runView) describeRollout(s *step) job.Advice {
	loop := v.loopOf(s)
	text := fmt.Sprintf("%d of %d agents completed, %d failed and %d running", loop.Completed, loop.Total, loop.Failed, loop.Running)
	if s.compensatedStep == nil {
		text += fmt.Sprintf("; %d unreachable, %d skipped and %d waiting to connect", loop.Unreachable, loop.Skipped, loop.Waiting)
	}
	if loop.Rollout.Phase == model.RolloutInGate {
		text += fmt.Sprintf(". The steps after batch %d are running", loop.Rollout.Batch)
	}
	return job.Advisef("%s. To list the agents, use %s.%s",
		text, job.ActionWatchRollout.On(v.run.ID).AsCommand(), v.describeFirstRunningItem(s))
}
