package scheduler

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// attemptTable holds the active attempts. It keeps each agent's workload and credit, and the units
// of limits, consistent with them.
type attemptTable struct {
	byID map[job.ID]*attempt
	// lastListID counts the lists of attempts that agents have sent. An attempt with this ID was in
	// the list that is being handled.
	lastListID uint64

	timers   *timerq.Queue
	ready    *readyGroups
	limiters *limiters
	credits  *creditTracker
}

func newAttemptTable(timers *timerq.Queue, m *matcher) *attemptTable {
	return &attemptTable{byID: make(map[job.ID]*attempt), timers: timers, ready: m.ready, limiters: m.limiters, credits: m.credits}
}

// add creates the attempt of an active job on an agent.
func (tb *attemptTable) add(a *agent, row *job.Job) *attempt {
	att := &attempt{
		id: row.ID, fence: row.Fence, jobType: row.Type, agent: a, agentIndex: len(a.attempts),
		retryPolicy: retryPolicy{
			maxAttempts: row.MaxAttempts, failures: row.Failures, lostCount: row.Lost, snoozeCount: row.Snoozed, retry: row.Retry,
			timeout: row.Timeout.Duration(), lease: row.Lease.Duration(),
		},
		phase: phaseSent, stopState: stopState{cancelled: row.CancelRequested, cancelReason: row.CancelReason},
	}
	if row.State == job.Running {
		att.phase = phaseRunning
	}
	att.timer.Owner = att
	a.attempts = append(a.attempts, att)
	tb.byID[att.id] = att
	tb.acquireConstraints(att, a, row)
	return att
}

// acquireConstraints counts the attempt against its job's limits, tenant and placement.
func (tb *attemptTable) acquireConstraints(att *attempt, a *agent, row *job.Job) {
	d := groupKeyOf(row)
	if d.constraintKey == "" && len(tb.limiters.virtualTime) == 0 {
		return
	}
	if g := tb.ready.groups[d]; g != nil && g.constraints != nil {
		att.constraints = g.constraints
		att.constraints.refs++
	} else {
		att.constraints = tb.limiters.retainConstraints(d)
	}
	if att.constraints != nil {
		att.zone = tb.limiters.acquire(att.constraints, a)
	}
}

// remove deletes an attempt whose end is committed. It returns false if that was already done.
// Otherwise the caller must call releaseConstraints.
func (tb *attemptTable) remove(att *attempt) bool {
	if !att.transition(onFinishCommitted) {
		return false
	}
	tb.timers.Stop(&att.timer)
	tb.credits.releaseDispatch(att)
	if tb.byID[att.id] == att {
		delete(tb.byID, att.id)
	}
	a := att.agent
	last := len(a.attempts) - 1
	a.attempts[att.agentIndex] = a.attempts[last]
	a.attempts[att.agentIndex].agentIndex = att.agentIndex
	a.attempts[last] = nil
	a.attempts = a.attempts[:last]
	if att.startedAt != 0 {
		a.runningCount--
	}
	if att.slotFreed {
		a.finishingCount--
	} else {
		tb.credits.updateAvailability(a)
	}
	return true
}

// releaseConstraints releases what a removed attempt was counted against.
func (tb *attemptTable) releaseConstraints(att *attempt) {
	if att.constraints != nil {
		tb.limiters.release(att.constraints, att.slotFreed, att.zone)
	}
}

// findOwned returns the attempt that an agent refers to, or nil if the fence is stale or the attempt
// belongs to another agent.
func (tb *attemptTable) findOwned(a *agent, id job.ID, fence job.Fence) *attempt {
	att := tb.byID[id]
	if att == nil || att.fence != fence || att.agent != a {
		return nil
	}
	return att
}

// acknowledge records that the agent has received the dispatch.
func (tb *attemptTable) acknowledge(att *attempt) {
	if !att.transition(onAck) {
		return
	}
	att.ackBy = 0
	tb.credits.releaseDispatch(att)
	tb.armTimer(att)
}

// freeSlot makes the attempt's slot available while its end is being committed.
func (tb *attemptTable) freeSlot(att *attempt) {
	if att.slotFreed || att.phase == phaseFinished {
		return
	}
	att.slotFreed = true
	att.agent.finishingCount++
	if att.constraints != nil {
		att.constraints.addInflight(-1)
	}
	tb.credits.updateAvailability(att.agent)
}

// armTimer sets the attempt's timer to its earliest deadline.
func (tb *attemptTable) armTimer(att *attempt) {
	earliest := att.recordProgressAt
	if att.agent.connected {
		// Without a connection nothing may be concluded but from the lease.
		for _, at := range [...]time.Duration{att.ackBy, att.timeoutAt, att.stopBy} {
			if at != 0 && (earliest == 0 || at < earliest) {
				earliest = at
			}
		}
	}
	if earliest == 0 || att.phase.finishing() {
		tb.timers.Stop(&att.timer)
		return
	}
	tb.timers.Set(&att.timer, earliest)
}

// beginHeldList starts handling a list of attempts that the agent has sent.
func (tb *attemptTable) beginHeldList(a *agent) {
	tb.lastListID++
	a.lastListID = tb.lastListID
}

// markListed records that the current list contains the attempt.
func (tb *attemptTable) markListed(a *agent, att *attempt) {
	att.lastListID, att.session, att.omittedDeadline = tb.lastListID, a.session, 0
	tb.acknowledge(att)
}

// provenMissing reports whether the current list proves that the agent does not have the attempt:
// it is not listed, although the agent has seen its dispatch or a later message.
func (tb *attemptTable) provenMissing(att *attempt, seen uint64) bool {
	if att.lastListID == tb.lastListID || att.phase.finishing() || att.phase == phaseUnsent {
		return false
	}
	return att.seq != 0 && att.seq <= seen
}

// splitByOwnership splits a list into the agent's own attempts and the others.
func (tb *attemptTable) splitByOwnership(a *agent, list []wire.HeldAttempt) (own map[*attempt]bool, foreign []wire.HeldAttempt) {
	own = make(map[*attempt]bool, len(list))
	for _, x := range list {
		if att := tb.findOwned(a, x.Job, x.Fence); att != nil {
			own[att] = true
		} else {
			foreign = append(foreign, x)
		}
	}
	return own, foreign
}

// isAmbiguousReject reports whether m, which may be nil, rejects a dispatch that was sent twice. A
// node that has lost the session may have delivered the first copy.
func (tb *attemptTable) isAmbiguousReject(m *wire.Reject) bool {
	if m == nil {
		return false
	}
	att := tb.byID[m.Job]
	return att != nil && att.fence == m.Fence && att.resent
}

// semaphoreHolders returns the jobs that hold units of c, except those that are being canceled.
func (tb *attemptTable) semaphoreHolders(c *semaphoreClaim) (list []limitContender) {
	for _, att := range tb.byID {
		if att.constraints == nil || att.cancelled || att.displaced {
			continue
		}
		if i := slices.IndexFunc(att.constraints.semaphores, func(o semaphoreClaim) bool { return o.semaphore == c.semaphore }); i >= 0 {
			list = append(list, limitContender{id: att.id, units: att.constraints.semaphores[i].units, attempt: att})
		}
	}
	return list
}
