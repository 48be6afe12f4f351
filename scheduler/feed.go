package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// feedBatchSize is the maximum number of events handled before the mutex is released.
const feedBatchSize = 512

// feedLoop applies committed events from the event feed to the term's state.
func (t *leaderTerm) feedLoop(ctx context.Context, sub feedSubscription) error {
	for {
		events, err := sub.Next(ctx)
		if err == nil {
			events, err = t.loadMissingJobRows(ctx, events)
		}
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the term is over
		}
		if err != nil {
			return fmt.Errorf("read event feed: %w", err)
		}

		for rest := events; len(rest) > 0; {
			chunk := sliceutil.First(rest, feedBatchSize)
			rest = rest[len(chunk):]
			t.withLockThenRunEffects(ctx, func(fx *deferredEffects) {
				now := t.clock.now()
				for i := range chunk {
					t.handleFeedEvent(chunk, i, now, fx)
				}
				t.sendStopOrdersToIdleAgents(fx)

				// A chunk can end in the middle of a log entry's events, so only the last chunk moves the cursor.
				if len(rest) == 0 {
					t.advanceFeedCursor(chunk[len(chunk)-1].ID.Index)
				}
			})
		}
	}
}

// advanceFeedCursor records that the event feed has been processed up to the given log index. It
// then does the work that was waiting for the feed to catch up: releasing the tentative charges of
// committed dispatches, and removing empty groups.
func (t *leaderTerm) advanceFeedCursor(index uint64) {
	t.feedCursor.logIndex = index
	t.limiters.releaseReportedCharges()
	t.readyGroups.retryDeferredRemovals()
}

// loadMissingJobRows attaches the job's row to each event that needs one. Events that were read
// from the store have no rows.
//
// If a job's state has changed since the event, the row is left nil. A later event will report the
// new state. An unreadable dispatch is an error, which restarts the scheduler from the stored state.
func (t *leaderTerm) loadMissingJobRows(ctx context.Context, events []model.Event) ([]model.Event, error) {
	if !slices.ContainsFunc(events, lacksJobRow) {
		return events, nil
	}

	events = slices.Clone(events)
	for i, e := range events {
		if !lacksJobRow(e) {
			continue
		}
		row, err := t.scheduler.machine.Job(ctx, e.Job)
		switch {
		case errors.Is(err, job.ErrJobNotFound): // the job has since been deleted
		case err != nil && e.Type == job.JobDispatched:
			return nil, fmt.Errorf("read dispatched job %d: %w", e.Job, err)
		case err != nil:
			t.log.WarnContext(ctx, "cannot read the job that an event refers to", obs.JobID(e.Job), obs.Err(err))
		case row.State == e.State:
			events[i].Row = row
		}
	}
	return events, nil
}

// handleFeedEvent handles events[i]. It takes the whole slice so that it can look at the next
// event.
//
// The switch covers the events that need special handling. Any other event about a job reports the
// job's state, and goes on to handleJobEvent.
func (t *leaderTerm) handleFeedEvent(events []model.Event, i int, now time.Duration, fx *deferredEffects) {
	e := &events[i]
	switch e.Type {
	case job.QueuePaused:
		t.gates.setQueuePaused(e.Subject.Key(), true)
		t.recallPaused(fx)
		return
	case job.QueueResumed, job.QueueDeleted:
		t.gates.setQueuePaused(e.Subject.Key(), false)
		return
	case job.TypeSet:
		t.loadCircuit(e.Subject.Key())
		return
	case job.TypePaused, job.TypeResumed, job.TypeDeleted:
		t.loadCircuit(e.Subject.Key())
		t.gates.setTypePaused(e.Subject.Key(), e.Type == job.TypePaused)
		t.recallPaused(fx)
		return
	case job.SettingsChanged:
		t.reloadSettings()
		return
	case job.LimitPaused:
		t.loadLimit(e.Subject.Key())
		t.recallPaused(fx)
		return
	case job.LimitSet, job.LimitDeleted, job.LimitResumed:
		t.loadLimit(e.Subject.Key())
		return
	case job.NamespaceDeleted:
		t.handleNamespaceDeleted(e.Subject.Name)
		return
	case job.AgentCordoned, job.AgentUncordoned, job.AgentStopRequested, job.AgentChanged:
		t.handleAgentOperatorChange(e.Subject.Key(), fx)
		return
	case job.JobChildrenChanged:
		t.handleChildrenChanged(e, fx)
		return
	case job.JobSignaled:
		if e.State != job.Scheduled {
			return // the signal is stored for later and does not affect scheduling
		}
	case job.TwinDesiredSet, job.TwinDeleted:
		if a := t.agents.byKey[e.Subject.Key()]; a != nil {
			t.sendTwin(a, fx)
		}
		return
	case job.ScheduleSet, job.ScheduleDeleted, job.SchedulePaused, job.ScheduleResumed:
		return
	case job.JobReleasingDependents:
		t.dueJobProcessor.expiryAlarm.wakeNoLaterThan(e.Time) // expiryLoop also releases the dependents of finished jobs
		return
	default:
	}

	if e.Subject.Kind == job.KindJob {
		t.handleJobEvent(events, i, now, fx)
	}
}

// handleJobEvent updates the groups and attempts for events[i], which reports the state of a job.
func (t *leaderTerm) handleJobEvent(events []model.Event, i int, now time.Duration, fx *deferredEffects) {
	e := &events[i]
	t.dueJobProcessor.watchFailure(e)
	t.updateLocks(e)

	// These events can change a job's group or its place in the group. A job that is still pending is added again
	// below.
	wasMerged := e.Type == job.JobMerged && e.Row != nil
	mayHaveMoved := e.Type == job.JobChanged || e.Type == job.JobCancelRequested || wasMerged
	if mayHaveMoved {
		k := groupKeyOfEvent(e)
		k.queue = e.Subject.KeyFor(cmp.Or(e.FromQueue, e.Queue))
		t.readyGroups.removeJob(k, e.Job)
		if e.Row != nil && e.Row.HasSavedProgress() {
			t.readyGroups.removeRepinnedJob(k.queue, e.Row)
		}
	}

	switch {
	case e.State == job.Pending:
		t.removeAttemptOfJob(e.Job)
		next := i + 1
		isDispatchedNext := next < len(events) && events[next].Job == e.Job && events[next].Type == job.JobDispatched
		if isDispatchedNext {
			return // the job was dispatched in the same log entry, so don't queue it
		}
		if e.Row != nil {
			t.addPendingJob(e.Row)
		}
	case e.State.Active():
		t.handleActiveJobEvent(e, now, fx)
	case e.State == job.Scheduled:
		t.removeAttemptOfJob(e.Job)
		if e.Type == job.JobPaused {
			t.readyGroups.removeJob(groupKeyOfEvent(e), e.Job)
		}
		if e.Row != nil {
			t.dueJobProcessor.dueAlarm.wakeNoLaterThan(e.Row.WakesAt())
			t.dueJobProcessor.watchExpiry(e.Row)
		}
	case e.Type == job.JobCancelled, e.Type == job.JobExpired:
		t.removeAttemptOfJob(e.Job)
		t.readyGroups.removeJob(groupKeyOfEvent(e), e.Job)
	default:
		t.removeAttemptOfJob(e.Job)
	}
}

// handleNamespaceDeleted drops the in-memory limits and queue pauses of a deleted namespace.
// Deleting a namespace produces no separate events for its limits and queues. Without this cleanup,
// a new namespace with the same name would inherit the old limits and pauses.
func (t *leaderTerm) handleNamespaceDeleted(name string) {
	t.loadLimits()
	t.gates.resumeNamespaceQueues(name)
}

// handleActiveJobEvent handles an event for a job that is dispatched or running.
func (t *leaderTerm) handleActiveJobEvent(e *model.Event, now time.Duration, fx *deferredEffects) {
	switch e.Type {
	case job.JobDispatched:
		k := groupKeyOfEvent(e)
		t.readyGroups.removeJob(k, e.Job)
		a := t.agents.byKey[e.Subject.KeyFor(e.Agent)]
		if a != nil {
			t.matcher.shares.removeTentative(a, k.queue)
			t.credits.decrementTentative(a)
		}

		isCurrent := e.Row != nil && e.Row.Fence == e.Fence && t.attempts.heldJobs[e.Job] == nil
		if isCurrent {
			t.handleDispatched(e.Row, now, fx)
		} else if a != nil {
			t.credits.updateAvailability(a) // the dispatch is out of date, so it gets no attempt
		}
	case job.JobHeld:
		if e.Row != nil && e.Row.HeldOutcome != nil {
			t.addHeldJob(e.Row)
		}
	case job.JobReleased:
		if att := t.attempts.byJobID[e.Job]; att != nil && att.fence == e.Fence {
			t.finishReleased(att, fx)
		}
	case job.JobStarted:
		if att := t.attempts.byJobID[e.Job]; att != nil && att.fence == e.Fence {
			t.attempts.markDispatchAcked(att)
			att.advancePhase(onStartRecorded)
		}
	case job.JobCancelRequested:
		t.handleCancelEvent(e, now, fx)
	default:
	}
}

// addPendingJob makes a pending job available for dispatch, and watches its deadline.
func (t *leaderTerm) addPendingJob(row *model.Job) {
	t.dueJobProcessor.watchExpiry(row)
	t.readyGroups.addJob(row)
}

// groupKeyOfEvent returns the group key of the event's job.
//
// The key may be wrong if the event has no row, because the job's constraints are then unknown. A
// wrong key is harmless: the caller fails to remove the job from its group, and the job is dropped
// later, when the state machine rejects its dispatch.
func groupKeyOfEvent(e *model.Event) groupKey {
	if e.Row != nil {
		return groupKeyOf(e.Row)
	}
	return groupKey{queue: e.Subject.KeyFor(e.Queue), jobType: e.JobType}
}

// removeAttemptOfJob removes the job's finished attempt or hold, if it is still in memory.
func (t *leaderTerm) removeAttemptOfJob(id job.ID) {
	t.attempts.removeHeldJob(id)
	if att := t.attempts.byJobID[id]; att != nil {
		t.removeAttempt(att)
	}
}

// handleDispatched creates the attempt for a committed dispatch and sends it to the agent.
func (t *leaderTerm) handleDispatched(row *model.Job, now time.Duration, fx *deferredEffects) {
	if att := t.attempts.byJobID[row.ID]; att != nil {
		if att.fence == row.Fence {
			return // the attempt was already loaded when the term started
		}
		t.removeAttempt(att)
	}

	a := t.getOrAddAgent(row.AgentKey())
	att := t.attempts.add(a, row)
	att.phase = phaseUnsent
	att.unsentJob = row
	att.markUnreported()
	if returnsUntilSlot := a.jobsBeyondSlots(); returnsUntilSlot > 0 {
		att.startsAfterReturns = a.returnedAttempts + returnsUntilSlot
		t.matcher.shares.markIfPrefetched(att)
	}
	t.scheduler.metrics.observeDispatch(row)

	// The agent was chosen before the dispatch was committed, and may have become unavailable since.
	switch {
	case !a.connected():
		t.revokeAttempt(att, "the agent disconnected before the job was sent to it", fx)
	case !a.registration.AcceptsJobs(row.RequiredVersion() != "") && row.RestoresAgent != a.id:
		t.revokeAttempt(att, "the agent was cordoned before the job was sent to it", fx)
	case a.session == sessionWelcomed:
		t.sendDispatch(att, row, now, fx)
	default: // the dispatch will be sent after the agent's welcome message
	}
	t.credits.updateAvailability(a)
}

// lacksJobRow reports whether handling e requires a row that e does not carry. The row of a cancelled or
// expired job identifies the group from which to remove the job.
func lacksJobRow(e model.Event) bool {
	if e.Row != nil || e.Job == 0 {
		return false
	}
	withdrawn := e.Type == job.JobCancelled || e.Type == job.JobExpired
	return e.State.Waiting() || e.State.Active() || withdrawn
}
