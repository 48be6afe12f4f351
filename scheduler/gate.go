package scheduler

import (
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/internal/timerq"
)

// A dispatchGate can block the dispatch of a group's jobs.
type dispatchGate interface {
	// blockerFor returns the reason why the group is blocked, or nil if the group's next job may be
	// dispatched now. The method is called for every dispatch and must not change any state.
	blockerFor(g *readyGroup) *dispatchBlocker
}

// dispatchBlocker is a condition that blocks groups, such as a pause or a full limit. When the
// condition may have changed, the gate that owns the blocker unblocks the groups.
type dispatchBlocker struct {
	// explain returns a description of the blocker for users. It is called with the mutex held. The
	// field is nil if the blocker is a concurrency or rate limit, because waitExplainer builds
	// those descriptions.
	explain       func() WaitReason
	blockedGroups fairQueue
	// limiter is set if the blocker is a concurrency or rate limit. When the limit has capacity
	// again, the blocked groups are released one at a time.
	//
	// recheckQueued is true while the blocker is in the list limiters.limitsToRecheck.
	limiter       limiter
	recheckQueued bool
	// holds lists the groups that have a hold on units of the limit, oldest first.
	holds []*readyGroup
}

func newBlocker(explain func() WaitReason) *dispatchBlocker {
	return &dispatchBlocker{explain: explain}
}

// passGatesOrBlock reports whether the group's next job may be dispatched. If a gate refuses, the
// group is marked as blocked. The gates are not asked about the group again until it is unblocked.
//
// A group that is due for a hold passes while none of its agents is free. It then places the hold
// only when its turn for a slot comes, and does not keep units idle until then.
func (rg *readyGroups) passGatesOrBlock(g *readyGroup) bool {
	b := g.blockedBy
	if b == nil {
		if b = rg.blockerFor(g); b == nil {
			g.awaitsSlotWithHold = g.holdSeq != 0
			return true
		}
		rg.limiters.releaseIfOvertaken(g, b)
		if g.needsHold(b) {
			if g.bestAgent() == nil {
				return true
			}
			rg.limiters.placeHold(g)
		}
		if g.holdSeq != 0 && g.isOneOfSeveralRates(b) {
			rg.limiters.planStart(g)
		}
		g.blockedBy = b
	}
	b.blockedGroups.push(&g.blockerWaitLink, g.tenantAt(b), g.firstJob(), rg.limiters.clock.now())
	if b.limiter != nil {
		b.limiter.armWakeup(b.blockedGroups.nextLink().group)
		rg.limiters.queueWhenFullCheck(g)
	}
	if _, ok := b.limiter.(*semaphore); ok {
		rg.limiters.queueRecheck(b) // the group may now be first in line, or be behind a stalled group
	}
	return false
}

// blockerFor returns the first reason why a gate blocks the group, or nil.
func (rg *readyGroups) blockerFor(g *readyGroup) *dispatchBlocker {
	for _, gate := range rg.gates {
		if b := gate.blockerFor(g); b != nil {
			return b
		}
	}
	return nil
}

// hasGroupBefore reports whether another group is ahead of g in the line for this limit.
func (b *dispatchBlocker) hasGroupBefore(g *readyGroup) bool {
	return len(b.blockedGroups.lanes) > 0 && b.blockedGroups.hasGroupBefore(g, g.tenantAt(b))
}

// unblockGroups unblocks the job groups that are waiting on the given blocker. The groups must pass
// the dispatch gates again before their jobs are dispatched.
func (rg *readyGroups) unblockGroups(b *dispatchBlocker) {
	for _, g := range b.blockedGroups.drain() {
		g.blockedBy = nil
		rg.offerGroupToClasses(g)
	}
}

// dispatchGates holds the checks, other than limits, that can block a dispatch. They block jobs
// while a queue, type or key is paused, after a restore, and while disk space is low.
type dispatchGates struct {
	queuePauseGate queuePauseGate
	typePauseGate  typePauseGate
	keyPauseGate   keyPauseGate
	restoreGate    restoreGate
	diskGate       diskGate

	readyGroups *readyGroups
	store       pauseStore
}

// pauseStore is the part of the state machine that describes pauses.
type pauseStore interface {
	Queue(key model.Key) (record.QueueInfo, error)
	Type(key model.Key) *model.Type
}

// newDispatchGates creates the gates, which initially block nothing, and inserts them at the front
// of ready.gates.
func newDispatchGates(ready *readyGroups, store pauseStore) *dispatchGates {
	dg := &dispatchGates{queuePauseGate: make(queuePauseGate), typePauseGate: make(typePauseGate), readyGroups: ready, store: store}
	ready.gates = append([]dispatchGate{dg.queuePauseGate, dg.typePauseGate, &dg.keyPauseGate, &dg.restoreGate}, ready.gates...)
	return dg
}

// isPaused reports whether the attempt's queue, its type or one of its limits is paused.
func (dg *dispatchGates) isPaused(att *attempt) bool {
	g := &readyGroup{key: groupKey{queue: att.queue, jobType: att.jobType}, constraints: att.constraints}
	return dg.queuePauseGate.blockerFor(g) != nil || dg.typePauseGate.blockerFor(g) != nil || dg.keyPauseGate.blockerFor(g) != nil
}

// queuePauseGate blocks the groups of paused queues.
type queuePauseGate map[model.Key]*dispatchBlocker

func (p queuePauseGate) blockerFor(g *readyGroup) *dispatchBlocker {
	if len(p) == 0 {
		return nil
	}
	return p[g.key.queue]
}

// setQueuePaused blocks or unblocks the groups of a queue.
func (dg *dispatchGates) setQueuePaused(queue model.Key, paused bool) {
	b := dg.queuePauseGate[queue]
	switch {
	case paused && b == nil:
		dg.queuePauseGate[queue] = newBlocker(func() WaitReason { return dg.explainQueuePause(queue) })
		dg.readyGroups.recheckAfterPause()
	case !paused && b != nil:
		delete(dg.queuePauseGate, queue)
		dg.readyGroups.unblockGroups(b)
	}
}

// resumeNamespaceQueues unblocks all paused queues of a namespace.
func (dg *dispatchGates) resumeNamespaceQueues(namespace string) {
	for queue := range dg.queuePauseGate {
		if in, _ := queue.Split(); in == namespace {
			dg.setQueuePaused(queue, false)
		}
	}
}

// explainQueuePause describes who paused a queue, and when.
func (dg *dispatchGates) explainQueuePause(queue model.Key) WaitReason {
	_, name := queue.Split()
	text := "queue " + name + " has been paused"
	if q, err := dg.store.Queue(queue); err == nil && q.Paused {
		text += " since " + q.PausedAt.String()
		if q.PausedBy != "" {
			text += " by " + q.PausedBy
		}
		text += formatUntilSuffix(q.PausedUntil) + reasonSuffix(q.Reason)
		return WaitReason{Kind: QueuePaused, Text: text, Until: q.PausedUntil}
	}
	return WaitReason{Kind: QueuePaused, Text: text}
}

// restoreGate blocks dispatching for a while after a restore or recovery. Agents may still be
// running attempts that the restored state does not contain. Dispatching those jobs again could run
// them twice at the same time, so the gate waits until the old leases have expired.
type restoreGate struct{ *dispatchBlocker }

func (r *restoreGate) blockerFor(*readyGroup) *dispatchBlocker { return r.dispatchBlocker }

// holdDispatchAfterRestore blocks dispatch for the rest of the waiting period that follows a
// restore. It does nothing if no such period is in effect.
func (t *leaderTerm) holdDispatchAfterRestore(row *model.SettingsRow) {
	now := t.scheduler.machine.Now()
	left := row.RestoreHoldRemaining(now)
	if left <= 0 {
		return
	}
	t.log.Info("dispatch is on hold until the leases from before the restore or recovery have expired", obs.Elapsed(left.Duration()))
	t.gates.restoreGate.dispatchBlocker = newBlocker(func() WaitReason {
		until := now.Add(left)
		return WaitReason{Kind: RestoreHold, Until: until, Text: "dispatch is on hold until " + until.String() + ", because agents may still be running attempts from before the restore or recovery"}
	})
	t.timers.Set(&timerq.Timer{Owner: &t.gates.restoreGate}, t.clock.now()+left.Duration())
}

// endRestoreHold opens the restore gate, so that dispatching can resume.
func (dg *dispatchGates) endRestoreHold() {
	was := dg.restoreGate.dispatchBlocker
	dg.restoreGate.dispatchBlocker = nil
	dg.readyGroups.unblockGroups(was)
}
