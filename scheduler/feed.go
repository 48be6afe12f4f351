package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/obs"
)

// feedChunk is how many events are handled before the mutex is let go.
const feedChunk = 512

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
		events = t.withRows(ctx, events)
		for rest := events; len(rest) > 0; {
			chunk := rest[:min(len(rest), feedChunk)]
			rest = rest[len(chunk):]
			t.do(ctx, func(fx *effects) {
				now := t.now()
				for i := range chunk {
					t.happened(chunk, i, now, fx)
				}
				t.carryOutIdle(fx)
				if len(rest) == 0 {
					t.seen = chunk[len(chunk)-1].ID.Index
					t.caughtUp()
				}
			})
		}
	}
}

// withRows gives events their rows that were read back from the store without. A
// row may be newer than its event; then a later event tells of it, and this one is
// left alone.
func (t *term) withRows(ctx context.Context, events []job.Event) []job.Event {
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
		row, err := t.s.machine.Job(ctx, events[i].Job)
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

// caughtUp does what has waited for the feed to come as far as it is now.
func (t *term) caughtUp() {
	t.shared.told()
	groups := t.barred
	t.barred = nil
	for _, g := range groups {
		t.tidy(g)
	}
}

// happened handles events[i].
func (t *term) happened(events []job.Event, i int, now time.Duration, fx *effects) {
	e := &events[i]
	switch e.Type {
	case job.QueuePaused:
		t.setPaused(e.Subject.Key(), true)
		return
	case job.QueueResumed, job.QueueDeleted:
		t.setPaused(e.Subject.Key(), false)
		return
	case job.TypePaused, job.TypeResumed, job.TypeDeleted:
		t.setTypePaused(e.Subject.Key(), e.Type == job.TypePaused)
		return
	case job.SettingsChanged:
		t.reconfigure()
		return
	case job.LimitSet, job.LimitDeleted, job.LimitPaused, job.LimitResumed:
		t.loadLimits()
		return
	case job.NamespaceDeleted:
		t.namespaceDeleted(e.Subject.Name)
		return
	case job.AgentCordoned, job.AgentUncordoned, job.AgentOrdered, job.AgentChanged:
		t.instructed(e.Subject.Key(), fx)
		return
	case job.JobSignalled:
		if e.State != job.Scheduled {
			return // it is remembered, and changes nothing now
		}
	case job.TwinDesiredSet, job.TwinDeleted:
		if a := t.agents[e.Subject.Key()]; a != nil {
			t.tellTwin(a, fx)
		}
		return
	case job.ScheduleSet, job.ScheduleDeleted, job.SchedulePaused, job.ScheduleResumed:
		t.scheduleChanged(e.Subject.Key())
		return
	case job.JobReleasingDependents:
		t.agenda.expiry.notice(e.Time) // it is in the same index
		return
	default:
	}
	if e.Subject.Kind != job.KindJob {
		return
	}
	if e.Type == job.JobChanged || e.Type == job.JobMerged && e.Row != nil {
		d := demandOfEvent(e)
		d.queue = e.Subject.KeyFor(cmp.Or(e.FromQueue, e.Queue))
		t.withdrawJob(d, e.Job)
	}
	switch {
	case e.State == job.Pending:
		t.end(e.Job)
		if next := i + 1; next < len(events) && events[next].Job == e.Job && events[next].Type == job.JobDispatched {
			return // by the same entry
		}
		if e.Row != nil {
			t.waits(e.Row)
		}
	case e.State.Active():
		t.active(e, now, fx)
	case e.State == job.Scheduled:
		t.end(e.Job)
		if e.Type == job.JobPaused {
			t.withdrawJob(demandOfEvent(e), e.Job)
		}
		if e.Row != nil {
			t.agenda.due.notice(e.Row.WakesAt())
			t.agenda.watchExpiry(e.Row)
		}
	case e.Type == job.JobCancelled, e.Type == job.JobExpired:
		t.end(e.Job)
		t.withdrawJob(demandOfEvent(e), e.Job)
	default:
		t.end(e.Job)
	}
}

// loadLimits reads the declared and paused limits.
func (t *term) loadLimits() {
	limits := t.s.machine.Limits()
	t.shared.declare(limits)
	t.pauseKeys(limits)
}

// namespaceDeleted drops the state that mirrors the rows of a deleted namespace. Those rows are
// removed without events of their own, and a new namespace with the same name must not inherit them.
func (t *term) namespaceDeleted(name string) {
	t.loadLimits()
	for queue := range t.pauses {
		if namespace, _ := queue.Split(); namespace == name {
			t.setPaused(queue, false)
		}
	}
}

// active handles an event about a job that an agent has.
func (t *term) active(e *job.Event, now time.Duration, fx *effects) {
	switch e.Type {
	case job.JobDispatched:
		t.withdrawJob(demandOfEvent(e), e.Job)
		a := t.agents[e.Subject.KeyFor(e.Agent)]
		if a != nil && a.reserved > 0 {
			t.unreserve(a)
		}
		if e.Row != nil && e.Row.Fence == e.Fence {
			t.dispatched(e.Row, now, fx)
		} else if a != nil {
			t.update(a) // the row has gone on since
		}
	case job.JobStarted:
		if att := t.attempts[e.Job]; att != nil && att.fence == e.Fence {
			t.acknowledge(att)
			att.step(stepStart)
		}
	case job.JobCancelRequested:
		reason := e.Detail
		if e.Row != nil {
			reason = e.Row.CancelReason
		}
		if att := t.attempts[e.Job]; att != nil {
			t.cancelRequested(e.Job, att.fence, reason, now, fx)
		}
	default:
	}
}

// waits takes a job into its group's window, or leaves it to the database when the
// window does not reach so far.
func (t *term) waits(row *job.Job) {
	t.agenda.watchExpiry(row)
	if g := t.groupOrSpill(demandOf(row)); g != nil {
		t.restore(g, entryOf(fsm.ReadyOf(row)))
	}
}

// restore puts an entry into the window of g, or of the group that has taken its
// place.
func (mt *matching) restore(g *group, e entry) {
	if g = mt.groupOrSpill(g.key); g == nil {
		return
	}
	g.arrivals++
	if !g.win.add(e) && g.filling {
		g.late = append(g.late, e)
	}
	g.rest()
	mt.feedGroup(g)
}

// demandOfEvent is that of the event's job. Without a row one with claims is not found; then
// it stays in a window until its dispatch is refused.
func demandOfEvent(e *job.Event) demand {
	if e.Row != nil {
		return demandOf(e.Row)
	}
	return demand{queue: e.Subject.KeyFor(e.Queue), typ: e.JobType}
}

// withdrawJob takes a job out of its group's window.
func (mt *matching) withdrawJob(d demand, id job.ID) {
	if g := mt.groups[d]; g != nil {
		g.win.remove(id)
		mt.tidy(g)
	}
}

// end lets go of a job's attempt, which is over.
func (t *term) end(id job.ID) {
	if att := t.attempts[id]; att != nil {
		t.forget(att)
	}
}

// dispatched makes the attempt that the log has given to an agent, and sends it.
func (t *term) dispatched(row *job.Job, now time.Duration, fx *effects) {
	if att := t.attempts[row.ID]; att != nil {
		if att.fence == row.Fence {
			return // known from the load
		}
		t.forget(att)
	}
	a := t.agentOf(row.AgentKey())
	att := t.hold(a, row)
	att.phase, att.unsent = unsent, row
	t.s.metrics.dispatched(row)
	switch {
	case !a.connected:
		t.revoke(att, "the agent disconnected before it could be sent", fx)
	case !a.row.AcceptsJobs():
		t.revoke(att, "the agent was cordoned before it could be sent", fx)
	case a.welcomed:
		t.dispatchTo(att, row, now, fx)
	default: // its welcome sends it
	}
	t.update(a)
}
