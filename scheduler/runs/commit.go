package runs

import (
	"context"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/scheduler/leader"
)

// commit proposes transitions, and handles the result of each. It returns false if a proposal fails.
//
// A stale transition is computed again. If a transition is rejected permanently, commit aborts its run
// in a second proposal. Any other rejection, including that of an abort, is retried later.
func (t *leaderTerm) commit(ctx context.Context, batch []*transition) bool {
	if len(batch) == 0 {
		return true
	}

	items := make([]command.Item, len(batch))
	for i, x := range batch {
		items[i] = x.commandItem()
		if !t.proposeLargeStops(ctx, x) {
			return false
		}
	}

	results, err := t.Propose(ctx, items...)
	if err != nil {
		return false
	}

	var aborts []*transition
	for i, x := range batch {
		runID, rejection := x.runBefore.ID, results[i].Err
		switch {
		case rejection == nil:
			t.afterCommit(ctx, x)
		case rejection.Code == "run_advanced", rejection.Code == "run_not_found", rejection.Code == "workflow_not_found":
			t.enqueue(runID) // the transition was stale, so compute it again
		case leader.IsPermanent(rejection) && x.abortCause == nil:
			if abort := t.planAbort(ctx, x.runBefore, rejection); abort.outcome == ready {
				aborts = append(aborts, abort)
			} else {
				t.retryLater(ctx, runID, rejection)
			}
		default:
			t.retryLater(ctx, runID, rejection)
		}
	}
	return t.commit(ctx, aborts)
}

// afterCommit follows up on a transition that a shard has committed.
func (t *leaderTerm) afterCommit(ctx context.Context, x *transition) {
	// Hand over only a request that the transition has seen. Another one may have arrived since, and
	// handOverStopRequest would delete its record.
	if hasStopRequest(x.runBefore) {
		t.handOverStopRequest(x)
	}

	t.metrics.transitions.Inc()
	t.Tracer.RecordTransition(x.runBefore, x.runAfter, t.wallNow())
	t.reportTransitionFailures(ctx, x)

	run := x.runAfter
	t.watchRun(ctx, run, run.WakeAt)
	if len(run.Inbox) > 0 {
		t.enqueue(run.ID)
	}
}

// watchRun arranges everything that a run waits for: its wake-up, admission, actions and events. It is idempotent.
// Only the run's shard may call it, so that an older state never replaces a newer one.
func (t *leaderTerm) watchRun(ctx context.Context, run *model.Run, wakeAt job.Time) {
	if wakeAt != 0 {
		t.wakeups.schedule(wakeAt, t.wallNow(), run.ID)
	}
	if isReopenedAndPending(run) && run.ConcurrencyKey != "" {
		t.concurrencyRechecks.add(true, concurrencyKeyOf(run))
	}

	var want []workflow.LeaderAction
	var env *runEnv
	if run.NeedsLeader {
		stored, def, err := t.loadRun(ctx, run.ID) // only the stored row has the log index at which each wait started
		if err != nil {
			t.retryLater(ctx, run.ID, ignoreNotFound(err))
			return
		}
		run = stored
		env = t.newEnv(ctx, stored)
		want = def.LeaderActions(stored, env)
	}

	t.eventWaits.setRunWaits(run, want, env)
	t.actions.reconcile(run, want)
	if run.PausedAt == 0 {
		t.actions.requeueParked(run.ID)
	}
}

// takeOverRuns watches the runs whose actions and event waits the previous leader was serving. Call it before the
// shards start.
func (t *leaderTerm) takeOverRuns(ctx context.Context) error {
	ids, err := t.Machine.Query().RunIDsWithLeaderActions(ctx)
	for _, id := range ids {
		if r, _, err := t.loadRun(ctx, id); err == nil {
			t.watchRun(ctx, r, 0)
		} else {
			t.enqueue(id) // the shard reads the run again, or aborts it
		}
	}
	return err
}

// retryLater logs err, unless it is nil, and plans the run again after runRetryDelay.
func (t *leaderTerm) retryLater(ctx context.Context, run job.ID, err error) {
	time.AfterFunc(runRetryDelay, func() { t.enqueue(run) })
	if err == nil || ctx.Err() != nil {
		return
	}

	if !model.HasErrorCode(err, job.CodeQuotaExceeded) {
		t.log.ErrorContext(ctx, "failed to advance a run; retrying", obs.RunID(run), obs.Err(err))
		return
	}

	// A quota can block any number of runs, so log only one per minute.
	minute := time.Now().Unix() / 60
	if t.quotaLogMinute.Swap(minute) != minute {
		t.log.WarnContext(ctx, "runs are waiting for a quota", obs.RunID(run), obs.Err(err))
	}
}

// reportTransitionFailures looks in a committed transition for failures that matter to operators.
// It logs them and counts them in metrics.
func (t *leaderTerm) reportTransitionFailures(ctx context.Context, x *transition) {
	if x.abortCause != nil && x.command.Transition.RunEnded {
		t.metrics.abortedRuns.Inc()
		level := slog.LevelError
		if x.runBefore.State.Ended() && x.runAfter.Error.Kind == "definition" {
			level = slog.LevelWarn // only a warning: a user may have retried or compensated a finished run whose workflow was deleted
		}
		t.log.Log(ctx, level, "run aborted",
			obs.RunID(x.runBefore.ID), obs.Workflow(x.runBefore.Workflow), obs.Reason(x.runAfter.Error.Message))
	}

	for i := range x.runBefore.Inbox[:x.command.Transition.ConsumedMessageCount] {
		// Report a chain limit error only for the run that hit the limit. Skip messages from child
		// runs, because each child has already reported its own error.
		m := &x.runBefore.Inbox[i]
		isFromRunItself := m.Run == 0 && m.Job == 0
		if isFromRunItself && m.Error != nil && m.Error.Kind == job.CodeChainLimit {
			t.reportChainLimit(ctx, m.Error.Message)
		}
	}
}

// reportChainLimit logs that a workflow run was not started because of a chain limit, and
// increments a metric. One chain can reach its limit thousands of times. To avoid flooding the log,
// a message is logged only if it differs from the previous message.
func (t *leaderTerm) reportChainLimit(ctx context.Context, message string) {
	t.metrics.chainLimitRejections.Inc()
	if last := t.lastChainLimitMessage.Swap(&message); last == nil || *last != message {
		t.log.WarnContext(ctx, "run chain reached its limit", obs.Reason(message))
	}
}
