package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/obs"
)

// feedBatchSize is how many events are handled before the mutex is let go.
const feedBatchSize = 512

// feedLoop follows the change feed: what has really happened.
func (t *term) feedLoop(ctx context.Context, sub subscription) error {
	for {
		events, err := sub.Next(ctx)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the term is over
		}
		if err != nil {
			return fmt.Errorf("feed: %w", err)
		}
		events = t.loadEventRows(ctx, events)
		for rest := events; len(rest) > 0; {
			chunk := rest[:min(len(rest), feedBatchSize)]
			rest = rest[len(chunk):]
			t.withLock(ctx, func(fx *effects) {
				now := t.clock.now()
				for i := range chunk {
					t.handleEvent(chunk, i, now, fx)
				}
				t.sendStopOrdersToIdleAgents(fx)
				if len(rest) == 0 {
					t.advanceFeed(chunk[len(chunk)-1].ID.Index)
				}
			})
		}
	}
}

// advanceFeed moves the feed cursor and releases the state that was waiting for it.
func (t *term) advanceFeed(index uint64) {
	t.feed.index = index
	t.limiters.releaseCommitted()
	t.ready.retryDeferredRemovals()
}

// loadEventRows gives events their rows that were read back from the store without. A
// row may be newer than its event; then a later event tells of it, and this one is
// left alone.
func (t *term) loadEventRows(ctx context.Context, events []job.Event) []job.Event {
	missing := func(e job.Event) bool {
		// The row of a withdrawn job identifies the group that must release it.
		withdrawn := e.Type == job.JobCancelled || e.Type == job.JobExpired
		return e.Row == nil && e.Job != 0 && (e.State.Waiting() || e.State.Active() || withdrawn)
	}
	if !slices.ContainsFunc(events, missing) {
		return events
	}
	events = slices.Clone(events)
	for i := range events {
		if !missing(events[i]) {
			continue
		}
		row, err := t.scheduler.machine.Job(ctx, events[i].Job)
		if errors.Is(err, job.ErrJobNotFound) {
			continue // deleted since
		}
		if err != nil {
			t.log.WarnContext(ctx, "job of an event not read", obs.JobID(events[i].Job), obs.Err(err))
			continue
		}
		if row.State == events[i].State {
			events[i].Row = row
		}
	}
	return events
}

// handleEvent handles events[i].
func (t *term) handleEvent(events []job.Event, i int, now time.Duration, fx *effects) {
	e := &events[i]
	switch e.Type {
	case job.QueuePaused:
		t.gates.setQueuePaused(e.Subject.Key(), true)
		return
	case job.QueueResumed, job.QueueDeleted:
		t.gates.setQueuePaused(e.Subject.Key(), false)
		return
	case job.TypePaused, job.TypeResumed, job.TypeDeleted:
		t.gates.setTypePaused(e.Subject.Key(), e.Type == job.TypePaused)
		return
	case job.SettingsChanged:
		t.reloadSettings()
		return
	case job.LimitSet, job.LimitDeleted, job.LimitPaused, job.LimitResumed:
		t.loadLimits()
		return
	case job.NamespaceDeleted:
		t.handleNamespaceDeleted(e.Subject.Name)
		return
	case job.AgentCordoned, job.AgentUncordoned, job.AgentOrdered, job.AgentChanged:
		t.handleAgentChange(e.Subject.Key(), fx)
		return
	case job.JobSignalled:
		if e.State != job.Scheduled {
			return // it is remembered, and changes nothing now
		}
	case job.TwinDesiredSet, job.TwinDeleted:
		if a := t.agents.byKey[e.Subject.Key()]; a != nil {
			t.sendTwin(a, fx)
		}
		return
	case job.ScheduleSet, job.ScheduleDeleted, job.SchedulePaused, job.ScheduleResumed:
		t.localSchedules.reload(e.Subject.Key())
		return
	case job.JobReleasingDependents:
		t.dueJobs.expiryAlarm.wakeBy(e.Time) // it is in the same index
		return
	default:
	}
	if e.Subject.Kind != job.KindJob {
		return
	}
	if e.Type == job.JobChanged || e.Type == job.JobMerged && e.Row != nil {
		d := groupKeyOfEvent(e)
		d.queue = e.Subject.KeyFor(cmp.Or(e.FromQueue, e.Queue))
		t.ready.removeJob(d, e.Job)
	}
	switch {
	case e.State == job.Pending:
		t.removeAttemptOf(e.Job)
		if next := i + 1; next < len(events) && events[next].Job == e.Job && events[next].Type == job.JobDispatched {
			return // by the same entry
		}
		if e.Row != nil {
			t.addPendingJob(e.Row)
		}
	case e.State.Active():
		t.handleActiveJobEvent(e, now, fx)
	case e.State == job.Scheduled:
		t.removeAttemptOf(e.Job)
		if e.Type == job.JobPaused {
			t.ready.removeJob(groupKeyOfEvent(e), e.Job)
		}
		if e.Row != nil {
			t.dueJobs.dueAlarm.wakeBy(e.Row.WakesAt())
			t.dueJobs.watchExpiry(e.Row)
		}
	case e.Type == job.JobCancelled, e.Type == job.JobExpired:
		t.removeAttemptOf(e.Job)
		t.ready.removeJob(groupKeyOfEvent(e), e.Job)
	default:
		t.removeAttemptOf(e.Job)
	}
}

// loadLimits reads the declared and paused limits.
func (t *term) loadLimits() {
	limits := t.scheduler.machine.Limits()
	t.limiters.setDeclared(limits)
	t.gates.setPausedKeys(limits)
}

// handleNamespaceDeleted drops the state that mirrors the rows of a deleted namespace. Those rows are
// removed without events of their own, and a new namespace with the same name must not inherit them.
func (t *term) handleNamespaceDeleted(name string) {
	t.loadLimits()
	t.gates.resumeQueues(name)
}

// handleActiveJobEvent handles an event about a job that an agent has.
func (t *term) handleActiveJobEvent(e *job.Event, now time.Duration, fx *effects) {
	switch e.Type {
	case job.JobDispatched:
		t.ready.removeJob(groupKeyOfEvent(e), e.Job)
		a := t.agents.byKey[e.Subject.KeyFor(e.Agent)]
		if a != nil && a.reservedCount > 0 {
			t.credits.unreserve(a)
		}
		if e.Row != nil && e.Row.Fence == e.Fence {
			t.handleDispatched(e.Row, now, fx)
		} else if a != nil {
			t.credits.updateAvailability(a) // the row has gone on since
		}
	case job.JobStarted:
		if att := t.attempts.byID[e.Job]; att != nil && att.fence == e.Fence {
			t.attempts.acknowledge(att)
			att.transition(onStart)
		}
	case job.JobCancelRequested:
		reason := e.Detail
		if e.Row != nil {
			reason = e.Row.CancelReason
		}
		if att := t.attempts.byID[e.Job]; att != nil {
			t.handleCancelRequest(e.Job, att.fence, reason, now, fx)
		}
	default:
	}
}

// addPendingJob makes a pending job available for dispatch, and watches its deadline.
func (t *term) addPendingJob(row *job.Job) {
	t.dueJobs.watchExpiry(row)
	t.ready.addJob(row)
}

// groupKeyOfEvent returns the group key of the event's job. Without a row, the key lacks the job's
// constraints. Such a job stays in its window until its dispatch is rejected.
func groupKeyOfEvent(e *job.Event) groupKey {
	if e.Row != nil {
		return groupKeyOf(e.Row)
	}
	return groupKey{queue: e.Subject.KeyFor(e.Queue), typ: e.JobType}
}

// removeAttemptOf lets go of a job's attempt, which is over.
func (t *term) removeAttemptOf(id job.ID) {
	if att := t.attempts.byID[id]; att != nil {
		t.removeAttempt(att)
	}
}

// handleDispatched makes the attempt that the log has given to an agent, and sends it.
func (t *term) handleDispatched(row *job.Job, now time.Duration, fx *effects) {
	if att := t.attempts.byID[row.ID]; att != nil {
		if att.fence == row.Fence {
			return // known from the load
		}
		t.removeAttempt(att)
	}
	a := t.getOrAddAgent(row.AgentKey())
	att := t.attempts.add(a, row)
	att.phase, att.unsentJob = phaseUnsent, row
	t.scheduler.metrics.observeDispatch(row)
	switch {
	case !a.connected:
		t.revoke(att, "the agent disconnected before it could be sent", fx)
	case !a.row.AcceptsJobs():
		t.revoke(att, "the agent was cordoned before it could be sent", fx)
	case a.welcomed:
		t.sendDispatch(att, row, now, fx)
	default: // its welcome sends it
	}
	t.credits.updateAvailability(a)
}
