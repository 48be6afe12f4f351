package scheduler

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
)

// noopSettle is the callback that Prepare returns when it has reserved nothing.
func noopSettle([]command.Result, error) {}

// preparedDispatches records the assignments that Prepare made for one log entry.
type preparedDispatches struct {
	term *leaderTerm
	// appliedIndex is a log index that the state machine had already applied when the new entry was
	// prepared.
	appliedIndex uint64
	assignments  []preparedAssignment
	// skippedGroups lists the groups to which this log entry adds a job without assigning it to an
	// agent.
	skippedGroups []*readyGroup
}

type preparedAssignment struct {
	itemIndex   int
	agent       *agent
	reservation limitReservation
}

// PrepareEntry assigns agents to the jobs that a new log entry submits, just before the entry is
// encoded. A single entry can then both submit and dispatch a job. A job is assigned only if all of
// these conditions hold:
//   - The job is ready now.
//   - An agent is free.
//   - No other job in the same group is ahead of the job.
//
// The proposer must call the returned function exactly once with the entry's outcome. If an
// assignment did not take effect, the function releases its reservations.
func (s *Scheduler) PrepareEntry(items []command.Item) func([]command.Result, error) {
	t := s.activeTerm.Load()
	if t == nil || !t.loaded.Load() {
		return noopSettle
	}
	var p *preparedDispatches
	locked := false
	defer func() {
		if locked {
			t.mu.Unlock()
		}
	}()
	now := job.Time(0)
	prepareSubmit := func(i int, sub *command.Submit) {
		sub.Assign = nil
		if sub.Delay > 0 || sub.Spec.WaitsBeforeDispatch() {
			return
		}
		if sub.Spec.RunAt != 0 {
			if now == 0 {
				now = s.machine.Now()
			}
			if sub.Spec.RunAt > now {
				return
			}
		}
		if !locked {
			locked = true
			t.mu.Lock()
			p = &preparedDispatches{term: t, appliedIndex: t.feedCursor.logIndex}
		}
		p.tryAssign(i, items[i].Namespace, sub)
	}
	prepareTransition := func(i int, c *command.AdvanceRun) {
		if c != nil {
			for k := range c.JobsToSubmit {
				prepareSubmit(i, &c.JobsToSubmit[k])
			}
		}
	}
	for i := range items {
		switch c := items[i].Command.(type) {
		case *command.Submit:
			prepareSubmit(i, c)
		case *command.AdvanceRun:
			prepareTransition(i, c)
		case *command.StartRun:
			prepareTransition(i, c.FirstTransition)
		case *command.FinishAttempt:
			prepareTransition(i, c.NextTransition)
		}
	}
	if p == nil || len(p.assignments) == 0 && len(p.skippedGroups) == 0 {
		return noopSettle
	}
	return p.settleReservations
}

// tryAssign assigns an agent to a submission if the job can be dispatched now.
func (e *preparedDispatches) tryAssign(item int, namespace string, sub *command.Submit) {
	t := e.term
	k := groupKey{model.KeyOf(namespace, sub.Spec.Queue), sub.Spec.Type, model.ConstraintKeyOf(&sub.Spec)}
	g := t.readyGroups.groups[k]
	if g == nil {
		if g = t.readyGroups.addGroupIfServed(k); g == nil {
			return
		}
	}
	if !g.hasAgents() {
		return
	}
	if t.readyGroups.passGatesOrBlock(g) && g.unassignedProposals == 0 && g.awaitedFeedIndex <= t.feedCursor.logIndex && !g.jobWindow.HasJobAhead(sub.Spec.Priority) &&
		!t.credits.inflightBytesFull() && !t.credits.inflightShareFull(namespace) && !g.fairQueueHasBacklog() {
		// Jobs of other groups may be waiting for a busy agent. Only the matcher compares priorities
		// across groups, so leave prefetching to it unless the job is very short.
		a := t.matcher.chooseAgent(g, 0, sub.Spec.NeedsFreeSlot() || sub.ExpiresIn != 0)
		if a != nil && (a.hasFreeSlot() || t.credits.isVeryShort(k.jobType)) {
			kib := 1 + (len(sub.Spec.Payload)+len(sub.Spec.PayloadBytes))>>10
			t.credits.reserveCredit(a, k.jobType, kib)
			assign := a.toAssignCommand()
			r, charges := t.limiters.reserveForDispatch(g, a)
			t.readyGroups.endTurn(g)
			assign.RateCharges = charges
			sub.Assign = &assign
			e.assignments = append(e.assignments, preparedAssignment{item, a, r})
			t.placement.assignStickyKey(g, a)
			return
		}
	}
	if g.lastSkippedByPrepare != e {
		g.lastSkippedByPrepare = e
		g.unassignedProposals++
		e.skippedGroups = append(e.skippedGroups, g)
	}
}

// fairQueueHasBacklog reports whether jobs are waiting in the group's fair queue. If so, a new job
// must not be assigned directly, because it would overtake the waiting jobs.
func (g *readyGroup) fairQueueHasBacklog() bool {
	if g.constraints == nil {
		return false
	}
	return slices.ContainsFunc(g.classLinks, func(l *groupClassLink) bool {
		queueLink := l.class.fairQueueLinks[g.key.queue]
		return queueLink != nil && queueLink.fairQueue.nextLink() != nil
	})
}

func (e *preparedDispatches) settleReservations(results []command.Result, err error) {
	t := e.term
	t.mu.Lock()
	defer t.mu.Unlock()
	// Find this entry's log index. The code below uses it to ignore dispatches that an earlier
	// entry made. A retried request returns its original result, which has the index of an earlier
	// entry. This entry's index is therefore the highest index among the results.
	entryIndex := uint64(0)
	for i := range results {
		entryIndex = max(entryIndex, results[i].Index)
	}
	for _, a := range e.assignments {
		if err == nil && a.itemIndex < len(results) && dispatchedByEntry(&results[a.itemIndex], entryIndex, e.appliedIndex) {
			t.credits.settleReservation(a.agent, entryIndex)
			t.limiters.settleReservation(a.reservation, entryIndex)
		} else {
			t.credits.settleReservation(a.agent, 0)
			t.limiters.settleReservation(a.reservation, 0)
		}
	}
	for _, g := range e.skippedGroups {
		g.unassignedProposals--
		if g.lastSkippedByPrepare == e {
			g.lastSkippedByPrepare = nil
		}
		if err == nil && len(results) > 0 {
			g.awaitedFeedIndex = max(g.awaitedFeedIndex, results[0].Index)
		}
		t.readyGroups.removeIfUnused(g)
	}
}

// dispatchedByEntry reports whether the newly prepared log entry dispatched the job, judging by the
// result r. It returns false if r was replayed from an earlier entry.
//
// entryIndex is the highest log index among the entry's results. The "after" argument is the
// applied index at the time when the entry was prepared. A new result must have a higher index than
// that.
func dispatchedByEntry(r *command.Result, entryIndex, after uint64) bool {
	return r.Dispatched && !r.Replayed && r.Index == entryIndex && entryIndex > after
}
