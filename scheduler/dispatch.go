package scheduler

import (
	"context"
	"errors"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// maxDispatchesPerProposal is the maximum number of dispatches that dispatchLoop proposes together.
const maxDispatchesPerProposal = 1000

// dispatchLoop repeatedly matches jobs to agents and proposes the dispatches as one batch. Two
// goroutines run this loop. While one goroutine waits for its log entry to commit, the second can
// prepare the next entry.
func (t *leaderTerm) dispatchLoop(ctx context.Context) {
	var (
		decisions []dispatchDecision
		items     = make([]command.Item, 0, maxDispatchesPerProposal)
	)
	for {
		t.mu.Lock()
		clear(decisions)
		decisions = t.matcher.matchJobsToAgents(decisions[:0], maxDispatchesPerProposal, t.scheduler.machine.Now())
		items = items[:0]
		commands := make([]command.Dispatch, len(decisions))
		for i, d := range decisions {
			commands[i] = d.command()
			items = append(items, command.Item{Command: &commands[i]})
		}
		t.mu.Unlock()

		if len(items) == 0 {
			select {
			case <-ctx.Done():
				return
			case <-t.matcher.dispatchWakeup:
				continue
			}
		}

		// After a restore, remote work may still be running. The check reads jobs, so the matcher cannot make it
		// under the mutex.
		if ends := t.remoteBlocks(ctx, commands); ends != nil {
			t.blockRemoteTypes(ctx, ends, decisions)
			continue
		}

		proposedAt := t.clock.now()
		results, err := t.scheduler.cfg.Propose(ctx, items...)
		if ctx.Err() != nil {
			return // the tentative charges are discarded with the term
		}
		t.settleDispatches(ctx, decisions, proposedAt, results, err)
		if err != nil {
			t.log.WarnContext(ctx, "cannot commit dispatches", obs.Count(len(items)), obs.Err(err))
			if !ctxutil.Sleep(ctx, transientErrorRetryDelay) {
				return
			}
		}
	}
}

// queueNameUnlessDefault returns the queue name for a Dispatch command, or "" for the default
// queue.
func (k groupKey) queueNameUnlessDefault() string {
	if _, name := k.queue.Split(); name != job.DefaultQueue {
		return name
	}
	return ""
}

func (d *dispatchDecision) command() command.Dispatch {
	return command.Dispatch{
		Job:           d.job.ID,
		Assign:        d.assignment(),
		ExpectedQueue: d.group.key.queueNameUnlessDefault(),
		ExpectedPin:   d.group.agentRequirement.pinnedVersion,
	}
}

// assignment directs the job to the current session of the chosen agent.
func (d *dispatchDecision) assignment() command.Assignment {
	return command.Assignment{
		Agent:         d.agent.id,
		Session:       d.agent.sessionID,
		Node:          d.agent.nodeID,
		RateCharges:   d.rateCharges,
		PinVersion:    job.LookupType(d.agent.pinVersions, d.group.key.jobType),
		RemoteTimeout: job.LookupType(d.agent.remoteTimeouts, d.group.key.jobType),
	}
}

// settleDispatches handles the results of proposed dispatches. If a dispatch was not committed, the
// agent capacity (credit) that was taken for it is released. A committed dispatch keeps its
// tentative charge until the event feed reports the dispatch.
func (t *leaderTerm) settleDispatches(
	ctx context.Context, decisions []dispatchDecision, proposedAt time.Duration, results []command.Result, err error,
) {
	var rejected []job.ID
	t.withLockThenRunEffects(ctx, func(*deferredEffects) {
		if err == nil {
			t.credits.observeCommit(t.clock.now() - proposedAt)
		}

		for i, d := range decisions {
			if err == nil && results[i].Err == nil {
				t.matcher.settle(&d, results[i].Index)
				continue
			}

			t.matcher.settle(&d, notCommitted)
			if err != nil || results[i].Err.Code == fsm.CodeDispatchPaused {
				// The job may still be pending, and no event would add it again. If a proposal with an unknown
				// outcome was committed after all, the state machine rejects a second dispatch of the active job.
				t.readyGroups.addToWindow(d.group, d.job)
			} else {
				// The job has changed since it was matched, or is about to be cancelled.
				rejected = append(rejected, d.job.ID)
				t.scheduler.metrics.rejectedDispatches.Inc()
			}
		}
	})
	t.requeueIfStillPending(ctx, rejected)
}

// rejectedJobRecheckDelay is how long a job stays out of its group after its dispatch was rejected.
const rejectedJobRecheckDelay = 10 * time.Second

// requeueIfStillPending returns jobs to their groups after rejectedJobRecheckDelay, if they are still
// pending. The cause of a rejection can end without an event for the job. For example, a run can be aborted
// before it processes a termination, and the "finally" steps of its children must then still run.
func (t *leaderTerm) requeueIfStillPending(ctx context.Context, ids []job.ID) {
	if len(ids) == 0 || ctx.Err() != nil {
		return
	}

	time.AfterFunc(rejectedJobRecheckDelay, func() {
		var unread []job.ID
		for _, id := range ids {
			if ctx.Err() != nil {
				return
			}
			row, err := t.scheduler.machine.Job(ctx, id)
			switch {
			case err == nil && row.State == job.Pending:
				t.withLockThenRunEffects(ctx, func(*deferredEffects) { t.readyGroups.addJob(row) })
			case err != nil && !errors.Is(err, job.ErrJobNotFound):
				unread = append(unread, id)
			}
		}
		t.requeueIfStillPending(ctx, unread)
	})
}
