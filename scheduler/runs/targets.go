package runs

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/workflow"
)

const (
	// targetAgentCheckInterval is how often the leader checks the agents of a rollout.
	targetAgentCheckInterval = time.Second
	// maxTargetCommands limits the commands of one check. The next check handles the remaining targets.
	maxTargetCommands = 1000
	// jobCheckTimePerTarget spaces out the checks of pending jobs in a large batch, to 1,000 targets per second.
	jobCheckTimePerTarget = time.Millisecond
)

// targetWatch is the leader's view of the agents of one rollout.
type targetWatch struct {
	action           *leaderAction
	agents           []string
	unreachableAfter job.Duration
	// offlineSince is indexed like agents, and is zero for an agent that is ready. It is kept
	// only in memory, so a new leader counts from zero again.
	offlineSince []time.Time
	// isAwaited is indexed like agents, and is set if a waiting target must keep waiting.
	isAwaited     []bool
	jobsCheckedAt time.Time
	// searchedAt is the run's TransitionCount at the latest search that found no waiting target to
	// release. It is reset when an agent connects.
	searchedAt uint64
}

// watchTargetAgents watches the agents of a rollout until ctx is done. If an agent cannot run its target's
// pending jobs, or has been offline for longer than unreachable_after, it cancels those jobs, which no other
// agent may run. If the agent of a waiting target connects, it notifies the run.
func (t *leaderTerm) watchTargetAgents(ctx context.Context, action *leaderAction, targets *workflow.AgentTargets) {
	watch := &targetWatch{
		action:           action,
		agents:           targets.AgentIDs,
		unreachableAfter: targets.UnreachableAfter,
		offlineSince:     make([]time.Time, len(targets.AgentIDs)),
		isAwaited:        make([]bool, len(targets.AgentIDs)),
	}
	t.targetWatches.Store(watch, nil)
	defer t.targetWatches.Delete(watch)

	for ctxutil.Tick(ctx, targetAgentCheckInterval) {
		err := t.checkTargets(ctx, watch)
		obs.LogFailure(ctx, t.log, ignoreNotFound(err), "failed to check the target agents of a step", obs.RunID(action.run))
	}
}

func (t *leaderTerm) checkTargets(ctx context.Context, watch *targetWatch) error {
	run, err := t.Machine.WorkflowRun(ctx, watch.action.run)
	if err != nil {
		return err
	}
	loop := watch.progress(run)
	if loop == nil {
		return nil
	}

	env := &runEnv{term: t, ctx: ctx, run: run}
	var items []command.Item
	watch.readAgents(env)

	jobCheckInterval := time.Duration(loop.Running) * jobCheckTimePerTarget
	if loop.Running > 0 && time.Since(watch.jobsCheckedAt) >= jobCheckInterval {
		watch.jobsCheckedAt = time.Now()
		items = watch.cancelBlockedJobs(env)
	}
	if loop.Waiting > 0 && watch.searchedAt != run.TransitionCount && !run.HasMessage(model.RunTargetOnline) {
		items = append(items, watch.releaseWaiting(env, loop.Rollout)...)
	}

	if len(items) == 0 || env.firstErr != nil {
		return env.firstErr
	}
	_, err = t.Propose(ctx, items...)
	return err
}

// progress returns the state of the watched rollout in its run, or nil if the step has started again.
func (w *targetWatch) progress(r *model.Run) *model.LoopProgress {
	if st := r.Step(w.action.step); st != nil && st.AttemptID == w.action.attempt {
		return st.Loop
	}
	return nil
}

// agentOf returns the ID of a target's agent, or "" if the row is left over from a longer list of targets.
func (w *targetWatch) agentOf(target *model.RunItem) string {
	if target.Item > int64(len(w.agents)) {
		return ""
	}
	return w.agents[target.Item-1]
}

// readAgents updates offlineSince and isAwaited.
func (w *targetWatch) readAgents(env *runEnv) {
	for i, id := range w.agents {
		agent := env.Agent(id)
		isReady := agent != nil && agent.Status == job.AgentReady
		if isReady {
			w.offlineSince[i] = time.Time{}
		} else if w.offlineSince[i].IsZero() {
			w.offlineSince[i] = time.Now()
		}

		// A retired agent never returns. Its target is released, so that it can fail.
		isAwaited := (!isReady || agent.Cordoned != nil) && !agent.IsRetired()
		if w.isAwaited[i] && !isAwaited {
			w.searchedAt = 0
		}
		w.isAwaited[i] = isAwaited
	}
}

func (w *targetWatch) isUnreachable(item int64) bool {
	since := w.offlineSince[item-1]
	return !since.IsZero() && time.Since(since) >= w.unreachableAfter.Duration()
}

// releaseWaiting returns the commands that report the waiting targets whose agents are connected.
func (w *targetWatch) releaseWaiting(env *runEnv, rollout *model.Rollout) (items []command.Item) {
	action := w.action
	var connected []*model.RunItem
	env.EachItem(action.step, job.StepWaiting, func(target *model.RunItem) bool {
		if target.Round == rollout.Round && w.agentOf(target) != "" && !w.isAwaited[target.Item-1] {
			connected = append(connected, target)
		}
		return len(connected) < maxTargetCommands
	})
	if len(connected) == 0 && env.firstErr == nil {
		w.searchedAt = env.run.TransitionCount
		return nil
	}

	deferred := env.term.agentsDueInOlderRollouts(env, action.step, rollout.Lock)
	for _, target := range connected {
		if !deferred[w.agentOf(target)] {
			m := model.RunMessage{
				Kind:      model.RunTargetOnline,
				Step:      action.step,
				Item:      target.Item,
				AttemptID: action.attempt,
			}
			items = append(items, messageTo(action.namespace, action.run, m))
		}
	}
	return items
}

// eachOpenJob calls visit for the job with the given ID, and for the jobs of the running steps of the
// given child run, at any depth. Either ID may be zero.
func (e *runEnv) eachOpenJob(id, child job.ID, visit func(*model.Job)) {
	if id != 0 {
		j, err := e.term.Machine.Job(e.ctx, id)
		e.recordFirstErr(ignoreNotFound(err))
		if err == nil {
			visit(j)
		}
	}

	r, err := e.term.findRun(e.ctx, child)
	e.recordFirstErr(err)
	if r != nil {
		for id, child := range e.envFor(r).runningWork {
			e.eachOpenJob(id, child, visit)
		}
	}
}
