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
func (t *leaderTerm) watchTargetAgents(ctx context.Context, a *leaderAction, targets *workflow.AgentTargets) {
	w := &targetWatch{
		action:           a,
		agents:           targets.AgentIDs,
		unreachableAfter: targets.UnreachableAfter,
		offlineSince:     make([]time.Time, len(targets.AgentIDs)),
		isAwaited:        make([]bool, len(targets.AgentIDs)),
	}
	t.targetWatches.Store(w, nil)
	defer t.targetWatches.Delete(w)
	for ctxutil.Tick(ctx, targetAgentCheckInterval) {
		if err := t.checkTargets(ctx, w); ignoreNotFound(err) != nil && ctx.Err() == nil {
			t.log.ErrorContext(ctx, "failed to check the target agents of a step", obs.RunID(a.run), obs.Err(err))
		}
	}
}

func (t *leaderTerm) checkTargets(ctx context.Context, w *targetWatch) error {
	r, err := t.Machine.WorkflowRun(ctx, w.action.run)
	if err != nil {
		return err
	}
	l := w.progress(r)
	if l == nil {
		return nil
	}
	e := &runEnv{term: t, ctx: ctx, run: r}
	var items []command.Item
	w.readAgents(e)
	if l.Running > 0 && time.Since(w.jobsCheckedAt) >= time.Duration(l.Running)*jobCheckTimePerTarget {
		w.jobsCheckedAt = time.Now()
		items = w.cancelBlockedJobs(e)
	}
	if l.Waiting > 0 && w.searchedAt != r.TransitionCount && !r.HasMessage(model.RunTargetOnline) {
		items = append(items, w.releaseWaiting(e, l.Rollout)...)
	}
	if len(items) == 0 || e.firstErr != nil {
		return e.firstErr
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
func (w *targetWatch) readAgents(e *runEnv) {
	for i, id := range w.agents {
		a := e.Agent(id)
		isReady := a != nil && a.Status == job.AgentReady
		if isReady {
			w.offlineSince[i] = time.Time{}
		} else if w.offlineSince[i].IsZero() {
			w.offlineSince[i] = time.Now()
		}

		// A retired agent never returns. Its target is released, so that it can fail.
		isAwaited := (!isReady || a.Cordoned != nil) && !a.IsRetired()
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
func (w *targetWatch) releaseWaiting(e *runEnv, r *model.Rollout) (items []command.Item) {
	a := w.action
	var connected []*model.RunItem
	e.EachItem(a.step, job.StepWaiting, func(target *model.RunItem) bool {
		if target.Round == r.Round && w.agentOf(target) != "" && !w.isAwaited[target.Item-1] {
			connected = append(connected, target)
		}
		return len(connected) < maxTargetCommands
	})
	if len(connected) == 0 && e.firstErr == nil {
		w.searchedAt = e.run.TransitionCount
		return nil
	}
	deferred := e.term.agentsDueInOlderRollouts(e, a.step, r.Lock)
	for _, target := range connected {
		if !deferred[w.agentOf(target)] {
			m := model.RunMessage{Kind: model.RunTargetOnline, Step: a.step, Item: target.Item, AttemptID: a.attempt}
			items = append(items, messageTo(a.namespace, a.run, m))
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
