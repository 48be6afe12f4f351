package workflow

import (
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// A step with an "agents" field is a loop whose items, called targets, are agent IDs. It differs
// from a foreach loop in these ways:
//   - Targets start in batches, and a batch starts only when the previous one has finished.
//   - A gate, which is a list of ordinary steps, can run between batches.
//   - A target whose agent is offline fails, is skipped or is set aside until the agent connects.
//   - Exceeding a budget never interrupts a running target, which would leave a machine half changed.
//
// startRollout records the targets and batch sizes once. Each transition then calls advanceRollout, which repeats
// this cycle (model.RolloutPhase has the table):
//
//  1. startTargets starts due targets while the batch has room. Offline targets are set aside and use no room.
//  2. endTarget counts each result. A finished target does not free its place, unless it did no work.
//  3. When the batch is full and none of its targets is running, the next due target starts the gate
//     (takePlaceInBatch). No gate follows the last batch.
//  4. Once the gate has passed (advanceGate), that target begins the next batch (model.Rollout.BeginBatch).
//
// The cycle ends when no target is left or the gate fails. It also ends when a budget is exceeded: the step then waits
// for its running targets, and fails or pauses the run. The budgets cover all batches together. If the failed run
// compensates, it rolls back one batch at a time, newest first (rollout_reopen.go).
//
// A target is due if it has no row yet, if it did not succeed in an earlier round, or if it was waiting and its agent
// has connected. Each retry of the run begins a new round. If no target had done any work, a retry selects the agents
// again instead.
//
// Between transitions, the leader watches for agents that disconnect or return (scheduler/runs/targets.go).

// startRollout evaluates the options of s, and records them with its targets.
func (ev *evaluator) startRollout(s *step, st *model.RunStep) *evalError {
	if evalErr := ev.authorize(Effect{Kind: SelectsAgents}); evalErr != nil {
		return evalErr
	}
	targets, rollout, evalErr := chooseTargets(ev.scopeFor(s), s, ev.env)
	if evalErr != nil {
		return evalErr
	}

	ids := sliceutil.Map(targets, func(a *model.Agent) string { return a.ID })
	raw, err := json.Marshal(ids)
	if err != nil || len(raw) > job.MaxStepOutputBytes {
		return &evalError{
			kind:    "too_many_agents",
			message: fmt.Sprintf("the selector matches %d agents, which is too many for one step; use a narrower selector", len(ids)),
		}
	}

	ev.putItem(s.id, model.ItemListRunItemNumber, model.RunItem{Output: raw})
	st.Loop = &model.LoopProgress{Total: int64(len(ids)), NextItem: 1, Rollout: rollout}
	return nil
}

// runsPerAgent reports whether the items of s are agents. It is also true for the compensation of
// such a step.
func (s *step) runsPerAgent() bool { return s.loop != nil && s.loop.perAgent }

// targetID returns the agent of item n in a list of targets, or "" if the list could not be read.
func targetID(targets *jsonArray, n int64) string {
	id, _ := decodeJSONString(targets.elementAt(n - 1))
	return id
}

// agent returns the target to which the scope belongs, or nil if there is none.
func (sc *evalScope) agent() *model.RunAgent {
	if !sc.inOwnLoop || !sc.step.runsPerAgent() {
		return sc.run.Agent
	}

	target := new(model.RunAgent)
	target.ID, _ = decodeJSONString(sc.loopItem)
	if a := sc.env.Agent(target.ID); a != nil {
		target.Labels = a.AllLabels()
	}
	return target
}

// pinnedAgent returns the agent on which the work of s must run, or nil if it may run anywhere.
func (sc *evalScope) pinnedAgent(s *step) *model.RunAgent {
	if s.unpinned {
		return nil
	}
	return sc.agent()
}

// mayStartTargets reports whether nothing has ended the rollout early.
func (s *step) mayStartTargets(st *model.RunStep) bool {
	return !st.Flags.Has(model.SucceededEarly) && (s.inFinally || !isOverBudget(st))
}

// advanceRollout advances the gate and starts the targets of s. It ends the step when nothing is left
// to do.
func (ev *evaluator) advanceRollout(s *step, stop stopRequest) {
	for again := true; again; {
		if ev.loopOf(s).Rollout.Phase == model.RolloutInGate {
			if !ev.advanceGate(s, stop) {
				return
			}
		}
		again = stop.level == 0 && ev.startTargets(s)
	}

	st := ev.stepState(s)
	loop := st.Loop
	remaining := loop.UnstartedCount() + loop.Waiting
	exited := st.Flags.Has(model.SucceededEarly)
	leftUnfinished := !exited && remaining+loop.Cancelled > 0
	switch {
	case loop.Running > 0: // even a step that is over budget waits for its running targets
		if exited {
			stop = stop.atLeast(model.StopCancel, "a succeed step ended the run")
		}
		ev.stopWork(s, stop)
	case stop.level == 0 && remaining > 0 && s.mayStartTargets(st): // a later transition starts the rest
	case stop.level == 0 && !exited && mustPause(st):
		ev.pauseOverBudget(s)
	case isOverBudget(st):
		ev.failStep(s, job.StepFailed, ev.budgetError(s, st))
	case leftUnfinished, loop.Rollout.Phase.IsPaused() && stop.level > 0:
		ev.failStep(s, job.StepCancelled, stoppedError(s, stop.reason))
	case loop.Rollout.Phase.IsPaused() && ev.isPaused(): // the step ends when the run resumes
	case achievedNothing(loop):
		ev.failStep(s, job.StepFailed, &job.RunError{
			Step: s.id,
			Kind: "no_agents",
			Message: fmt.Sprintf(
				"the step did not succeed on any of its agents (%d failed, %d unreachable, %d skipped)",
				loop.Failed, loop.Unreachable, loop.Skipped),
		})
	default:
		ev.endStep(s, job.StepCompleted, nil)
	}
}

// advanceGate advances the steps between two batches. It returns true once they have finished without
// a failure.
func (ev *evaluator) advanceGate(s *step, stop stopRequest) bool {
	list := ev.advanceLists(s.gate(), stop)
	switch {
	case list.open: // the gate is still running
	case (list.failure != nil || list.stopped) && isFailedRollback(ev.stepState(s).Error): // no step may handle this error
		ev.failStep(s, job.StepFailed, ev.stepState(s).Error)
	case list.failure != nil:
		ev.failStep(s, job.StepFailed, list.failure.Error)
	case list.stopped:
		ev.failStep(s, job.StepCancelled, stoppedError(s, stop.reason))
	default:
		st := ev.mutableStep(s)
		r := st.Loop.Rollout
		r.GatedBatch = r.Batch
		r.AdvancePhase(model.OnGatePassed)
		st.EventCursor = laterCursor(st.EventCursor, ev.latestEventCursor(s.gate()))
		return true
	}
	return false
}

// hasTargetToStart reports whether a target is due, and does not have to wait for the current batch to end.
func hasTargetToStart(l *model.LoopProgress) bool {
	return l.UnstartedCount() > 0 && (l.Running == 0 || l.Rollout.BatchRoom > 0)
}

// startTargets starts the due targets that fit into the current batch, and handles the offline ones.
// It returns true if it has started the gate instead.
func (ev *evaluator) startTargets(s *step) (startedGate bool) {
	if st := ev.stepState(s); !hasTargetToStart(st.Loop) || !s.mayStartTargets(st) || !ev.mayStart() {
		return false
	}

	st, targets := ev.mutableStep(s), ev.loopItems(s)
	loop, rollout := st.Loop, st.Loop.Rollout
	var members []int64 // the current batch, read when the first target starts
	for loop.UnstartedCount() > 0 && ev.mayStart() {
		// Targets that are due again come first. earlier is the row of such a target.
		cursor := &loop.NextItem
		var earlier *model.RunItem
		if hasItemsToRetry(loop) {
			cursor, earlier = &loop.RetryFromItem, ev.scanItem(s.id, loop.RetryFromItem)
			if earlier == nil || !isDue(earlier, rollout) {
				*cursor++
				continue
			}
		}

		n, id := *cursor, targetID(targets, *cursor)
		if agent := ev.env.Agent(id); !canStartOn(rollout, agent) { // an offline target takes no place in a batch
			*cursor++
			ev.setAsideTarget(s, n, id, agent, earlier)
			continue
		}

		batch := rollout.Batch
		if !s.mayStartTargets(st) {
			break
		}
		isRerun := earlier != nil && didWork(earlier)
		if !ev.takePlaceInBatch(s, isRerun) {
			break
		}

		// If the target has begun a new batch, store the previous one. Otherwise add to the current batch's members.
		if rollout.Batch != batch {
			ev.putBatch(s, batch, members)
			members = nil
		} else if members == nil {
			members = ev.batchMembers(s, batch)
		}
		if earlier != nil { // the target may already be a member from its earlier try
			members = sliceutil.Remove(members, n)
		}
		members = append(members, n)

		*cursor++
		ev.startOrResumeItem(s, targets, n, earlier)
	}

	ev.putBatch(s, rollout.Batch, members)
	return rollout.Phase == model.RolloutInGate
}

// takePlaceInBatch finds a place for the next target, in the current batch or in a new one. It returns false if the
// target must wait for the current batch to end, or for the gate, which it then starts.
func (ev *evaluator) takePlaceInBatch(s *step, isRerun bool) bool {
	loop := ev.mutableStep(s).Loop
	rollout, due := loop.Rollout, model.OnBatchDue
	if isRerun {
		due = model.OnRerunDue
	} else if rollout.Phase == model.RolloutInRerun { // this batch skipped the gate, so a new target may not join it
		rollout.BatchRoom = 0
	}

	if rollout.BatchRoom == 0 {
		if loop.Running > 0 {
			return false
		}
		rollout.AdvancePhase(due)
		if rollout.Phase == model.RolloutInGate && s.gate() != nil {
			ev.clearLists(s.gate()) // advanceGate runs the steps afresh
			return false
		}
		rollout.AdvancePhase(model.OnGatePassed) // a step without a gate leaves RolloutInGate immediately
		rollout.BeginBatch()
	}

	rollout.BatchRoom--
	rollout.AdvancePhase(model.OnTargetStarted)
	return true
}

// isUntouched reports whether a rollout that has ended did no work on any target.
func isUntouched(l *model.LoopProgress) bool {
	return l.Rollout.Batch == 0 || l.Rollout.Round == 1 && l.Unreachable+l.Skipped == l.Total
}

// isDue reports whether a target that has a row must start again.
func isDue(row *model.RunItem, r *model.Rollout) bool {
	return row.Round < r.Round && row.State != job.StepCompleted && row.State != job.StepRunning
}

// didWork reports whether a target's latest try did any work.
func didWork(row *model.RunItem) bool {
	return row.State != job.StepSkipped && (row.Error == nil || row.Error.Kind != model.AgentUnreachableErrorKind)
}

// countTargetWithoutWork stores and counts a target that is skipped, waiting or unreachable.
func (ev *evaluator) countTargetWithoutWork(s *step, n int64, row model.RunItem) {
	loop := ev.mutableStep(s).Loop
	row.Round = loop.Rollout.Round
	row.FinishedAt = ev.now
	switch row.State {
	case job.StepSkipped:
		loop.Skipped++
	case job.StepWaiting:
		loop.Waiting++
		row.FinishedAt = 0
	default:
		loop.Unreachable++
		nameAgent(loop.Rollout, row.Error.Agent)
	}
	ev.putItem(s.id, n, row)
}

// endTarget stores the result of target n of s, which may be a compensation. A target that did no work,
// because another rollout superseded it or its agent was unreachable, is withdrawn from its batch. Any other
// error counts as a failure of the target.
func (ev *evaluator) endTarget(s *step, n int64, result model.RunItem) {
	st := ev.mutableStep(s)
	loop, rollout := st.Loop, st.Loop.Rollout
	if loop.Running == 0 && loop.UnstartedCount() <= 1 { // the last due target has ended, so a late agent begins a new batch
		rollout.BatchRoom = 0
	}

	result.Round = rollout.Round
	if result.Error == nil {
		rollout.FirstGoodBatch = cmp.Or(rollout.FirstGoodBatch, rollout.Batch)
		rollout.LastGoodBatch = rollout.Batch
		ev.countItem(s, n, result)
		return
	}

	// A target is superseded when a newer rollout has taken its lock, so the error names s itself. A job inside
	// the target can fail with the same kind, but its error names an inner step.
	isSuperseded := rollout.Lock != "" && result.Error.Kind == model.SupersededErrorKind && result.Error.Step == s.id
	if isSuperseded {
		result.State = job.StepSkipped
		ev.withdrawTarget(s, n, result)
		return
	}

	id := targetID(ev.loopItems(cmp.Or(s.compensatedStep, s)), n)
	result.Error = new(*result.Error)
	cause := result.Error
	isUnreachable := cause.Kind == model.AgentUnreachableErrorKind
	isNested := cause.Agent != "" // the error comes from a nested rollout
	cause.Agent = cmp.Or(cause.Agent, id)
	// Only an unreachable agent that has certainly done no work lets the target be withdrawn.
	switch {
	case !isUnreachable: // an ordinary failure
	case isNested: // this target's own agent was reachable
		cause.Kind = job.StepFailed.String()
	case s.compensatedStep != nil: // a compensation cannot set its target aside
	case rollout.Round > 1: // an earlier round may have done work
		cause.Kind = model.AgentLostErrorKind
	default:
		result.State = offlineItemState(rollout, ev.env.Agent(id))
		ev.withdrawTarget(s, n, result)
		return
	}

	if s.compensatedStep != nil {
		nameAgent(rollout, id)
	}
	ev.countFailedTarget(s, n, id, result)
}

// withdrawTarget stores the result of a target that did no work, and lets another target take its place in the
// batch. Otherwise a canary batch could pass without testing anything.
func (ev *evaluator) withdrawTarget(s *step, n int64, result model.RunItem) {
	rollout := ev.mutableStep(s).Loop.Rollout
	members := slices.DeleteFunc(ev.batchMembers(s, rollout.Batch), func(member int64) bool { return member == n })
	rollout.BatchRoom++
	if len(members) == 0 {
		rollout.AdvancePhase(model.OnBatchEmptied)
	}
	ev.putBatch(s, rollout.Batch, members)
	ev.countTargetWithoutWork(s, n, result)
}

// countFailedTarget stores the result of a target that failed or was stopped. If that becomes the step's
// error, it adds the agent's ID to the message.
func (ev *evaluator) countFailedTarget(s *step, n int64, id string, result model.RunItem) {
	st := ev.mutableStep(s)
	first := st.Error
	result.Round = st.Loop.Rollout.Round
	ev.countItem(s, n, result)

	if st.Error != first {
		prefix := "agent " + id + ": " // a nested rollout may have added it
		st.Error = new(*st.Error)
		st.Error.Message = prefix + strings.TrimPrefix(st.Error.Message, prefix)
	}
}

// batchRowStep returns the Step key of the rows that list the item numbers of each batch.
func (s *step) batchRowStep() string { return s.id + ".batch" }

// putBatch stores the members of a batch, unless members is nil.
func (ev *evaluator) putBatch(s *step, batch int64, members []int64) {
	if members != nil {
		raw, _ := json.Marshal(members) // integers can always be encoded
		ev.putItem(s.batchRowStep(), batch, model.RunItem{State: job.StepCompleted, Output: raw})
	}
}

// batchMembers returns the item numbers of a batch, in the order in which they started.
func (v *runView) batchMembers(s *step, batch int64) []int64 {
	return decodeBatch(v.scanItem(s.batchRowStep(), batch))
}

func decodeBatch(row *model.RunItem) (members []int64) {
	if row != nil {
		_ = json.Unmarshal(row.Output, &members) // putBatch wrote it
	}
	return members
}
