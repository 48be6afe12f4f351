package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// Every pending job can have its own constraints, and therefore its own group, pool and limiters.
// To limit memory use, groups with constraints share a budget. A group that does not fit is
// spilled, which means that its jobs stay only in the database.
//
// spillLoop scans the queue of a spilled group and loads the group when there is space. If no space
// becomes free, the loop evicts other groups. Without eviction, blocked jobs could fill the budget
// and keep runnable jobs from ever being loaded.
//
// Every pending job can also have its own queue or type, so groups without constraints need a
// memory limit too. Such a group is spilled only if no agent serves it. Once in memory, it is never
// evicted.
//
// To avoid keeping state for each queue, the groups without constraints share one account in the
// budget. The leader therefore knows whether any of these groups was spilled, but not which. After
// the first such spill, each new agent class triggers a scan of all the queues that the class
// serves.

const (
	// These constants estimate the memory, in bytes, of a group (including its tenant), a
	// concurrency or rate key, and a pool. The estimates exclude strings, which are charged
	// separately.
	groupOverheadBytes, limitKeyOverheadBytes, poolOverheadBytes = 1000, 400, 1500

	// spillScanInterval is the interval between scans while a queue is spilled. spillScanPageSize
	// is the number of groups that are read from one queue before moving to the next.
	spillScanInterval = 50 * time.Millisecond
	spillScanPageSize = 128
	// groupCleanupInterval is the minimum time between two eviction rounds. It is also the minimum
	// time between two searches for unused groups and pools.
	groupCleanupInterval = time.Second
	// These constants are the number of eviction rounds that a group survives before it can be
	// evicted. blockedGroupGraceRounds applies if the group has no agent or is blocked by a gate.
	// runnableGroupGraceRounds applies if the group is only waiting for a busy agent.
	blockedGroupGraceRounds, runnableGroupGraceRounds = 1, 10
)

// unservedGroupsAccount is a special key in groupMemoryBudget.bytesByQueue that groups without
// constraints share. Such a group is charged to this key if, when the group was created, no agent
// served its queue and job type.
const unservedGroupsAccount model.Key = ""

// groupMemoryBudget accounts for the memory that groups use. A group is exempt if it has no
// constraints and an agent serves it.
type groupMemoryBudget struct {
	maxBytes, usedBytes int
	bytesByQueue        map[model.Key]int
	// spilledQueues holds the queues that may have pending jobs whose group is not in memory.
	spilledQueues map[model.Key]*spilledQueueReload
	// unservedGroupsSpilled is set for the rest of the term once a group without constraints has been
	// spilled.
	unservedGroupsSpilled bool
	// possiblyEmptyGroups holds blocked groups that may have no jobs left. The scheduler normally
	// discovers that a group is empty when it tries to load more of the group's jobs from the
	// database. It does not do that for most blocked groups, so removeEmptyGroups checks them
	// instead.
	possiblyEmptyGroups map[*readyGroup]struct{}
	spillWakeup         chan struct{}
}

// spilledQueueReload is the state of a scan over the groups of a spilled queue. One complete scan
// is called a pass. Other goroutines may set needsRescan, but only spillLoop uses the remaining
// fields.
type spilledQueueReload struct {
	// needsRescan is set if a group was spilled since the pass started.
	needsRescan bool
	// cursor is the last group that was handled. It is zero between passes.
	cursor query.ReadyGroup
	// waitingForMemorySince is when the pass first had to wait for an eviction, or zero.
	waitingForMemorySince time.Duration
	waitingForMemory      bool
	nextReloadPassAt      time.Duration
}

func newGroupBudget(limit int) groupMemoryBudget {
	return groupMemoryBudget{
		maxBytes: limit, bytesByQueue: make(map[model.Key]int), spilledQueues: make(map[model.Key]*spilledQueueReload),
		possiblyEmptyGroups: make(map[*readyGroup]struct{}), spillWakeup: make(chan struct{}, 1),
	}
}

// queueUsageBelowFreeFraction reports whether a queue uses less than 1/parts of the amount of
// memory that is still free. For example, with 100 MB free and parts = 2, the queue must use less
// than 50 MB.
//
// Limiting each queue relative to the free memory leaves space for other queues.
func (b *groupMemoryBudget) queueUsageBelowFreeFraction(queue model.Key, parts int) bool {
	return parts*b.bytesByQueue[queue] < b.maxBytes-b.usedBytes
}

func (b *groupMemoryBudget) charge(queue model.Key, bytes int) {
	if bytes == 0 {
		return
	}
	b.usedBytes += bytes
	if b.bytesByQueue[queue] += bytes; b.bytesByQueue[queue] == 0 {
		delete(b.bytesByQueue, queue)
	}
}

// hasRoomForGroup reports whether the memory budget has space to create the group for k.
//
// If k's queue is spilled, the limit is stricter than the one that spillLoop uses. This reserves
// space for the groups that spillLoop loads from the database. Without the reserve, new jobs could
// take all the space, and older jobs would never be loaded.
func (b *groupMemoryBudget) hasRoomForGroup(k groupKey) bool {
	if k.constraintKey == "" {
		return b.queueUsageBelowFreeFraction(unservedGroupsAccount, 3)
	}
	if b.spilledQueues[k.queue] != nil {
		return b.queueUsageBelowFreeFraction(k.queue, 2)
	}
	return b.queueUsageBelowFreeFraction(k.queue, 1)
}

// mayBeSpilled reports whether the group for k may have been spilled. If so, the database may have
// pending jobs for k although no such group is in memory.
func (b *groupMemoryBudget) mayBeSpilled(k groupKey) bool {
	if k.constraintKey == "" {
		return b.unservedGroupsSpilled
	}
	return b.spilledQueues[k.queue] != nil
}

// markGroupSpilled records that the group for k has pending jobs but is not in memory.
func (b *groupMemoryBudget) markGroupSpilled(k groupKey) {
	if k.constraintKey == "" {
		b.unservedGroupsSpilled = true
	} else {
		b.markQueueSpilled(k.queue)
	}
}

// exemptFromBudget reports whether k has no constraints and is served by an agent. Such a group is
// always created, regardless of the budget.
func (rg *readyGroups) exemptFromBudget(k groupKey) bool {
	if k.constraintKey != "" {
		return false
	}
	for _, c := range rg.classesByKey {
		if c.servesGroup(k) {
			return true
		}
	}
	return false
}

// budgetAccount returns the key in groupMemoryBudget.bytesByQueue that the group is charged to.
func (g *readyGroup) budgetAccount() model.Key {
	if g.key.constraintKey == "" {
		return unservedGroupsAccount
	}
	return g.key.queue
}

// markQueueSpilled records that a queue has pending jobs whose group is not in memory.
func (b *groupMemoryBudget) markQueueSpilled(queue model.Key) {
	if b.spilledQueues[queue] == nil {
		b.spilledQueues[queue] = new(spilledQueueReload)
		chanutil.Notify(b.spillWakeup)
	}
	b.spilledQueues[queue].needsRescan = true
}

// estimateBytes returns the memory to charge for a group, excluding its window.
func (g *readyGroup) estimateBytes() int {
	if g.key.constraintKey == "" || g.constraints == nil {
		if g.hasAgents() {
			return 0
		}
		return groupOverheadBytes + 3*(len(g.key.queue)+len(g.key.jobType))
	}
	// The constraints are stored three times: encoded, decoded, and as keys of limiters or of a
	// pool.
	n := groupOverheadBytes + 3*(len(g.key.constraintKey)+len(g.key.queue)+len(g.key.jobType)) + limitKeyOverheadBytes*(len(g.constraints.semaphoreClaims)+len(g.constraints.rateClaims))
	if g.agentRequirement.needsPool() || g.constraints.stickyKey != nil {
		n += poolOverheadBytes
	}
	return n
}

// getGroupOrMarkSpilled returns the group for a pending job, creating the group if needed. If a new
// group does not fit in the memory budget, it marks the group as spilled and returns nil. spillLoop
// will load the group later.
func (rg *readyGroups) getGroupOrMarkSpilled(k groupKey) *readyGroup {
	if g := rg.groups[k]; g != nil {
		return g
	}
	// Spill the group if it does not fit. As an exception, a group with a when_full policy is
	// created as long as the total budget has space, even if its queue has used up its share. The
	// policy must be applied immediately, which is possible only if the group is in memory.
	if b := &rg.memoryBudget; !b.hasRoomForGroup(k) && !rg.exemptFromBudget(k) && (b.usedBytes >= b.maxBytes || !hasWhenFullPolicy(k)) {
		b.markGroupSpilled(k)
		return nil
	}
	return rg.getOrAddGroup(k)
}

// hasWhenFullPolicy reports whether any limit of k has a when_full policy other than waiting.
func hasWhenFullPolicy(k groupKey) bool {
	c, err := k.constraintKey.Constraints()
	return err == nil &&
		(slices.ContainsFunc(c.Concurrency, func(x job.Concurrency) bool { return x.WhenFull != job.QueueWhenFull }) ||
			slices.ContainsFunc(c.Rate, func(x job.Rate) bool { return x.WhenFull != job.QueueWhenFull }))
}

// loadGroups creates the groups for the stored pending jobs. If a group does not fit in the memory
// budget, it is marked as spilled instead.
func (gl *groupLoader) loadGroups(ctx context.Context) error {
	var at query.ReadyGroup
	for {
		if found, err := gl.store.NextReadyGroup(ctx, &at); err != nil || !found {
			return err
		}
		if k := (groupKey{at.Queue, at.Type, at.ConstraintKey}); gl.readyGroups.memoryBudget.hasRoomForGroup(k) || gl.readyGroups.exemptFromBudget(k) {
			gl.readyGroups.addGroup(&readyGroup{key: k, jobWindow: window.Window{CoveredThrough: window.BeforeFirst}})
		} else {
			gl.readyGroups.memoryBudget.markGroupSpilled(k)
		}
	}
}

// spillLoop loads spilled groups, and releases groups and pools that have no jobs.
func (gl *groupLoader) spillLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-gl.readyGroups.memoryBudget.spillWakeup:
		}
		var err error
		for until := gl.clock.now() + groupCleanupInterval; gl.clock.now() < until; {
			more := false
			if err == nil {
				more, err = gl.scanSpilledQueues(ctx)
			}
			if !more && !ctxutil.Sleep(ctx, spillScanInterval) {
				return nil
			}
		}
		if err == nil {
			err = gl.removeEmptyGroups(ctx)
		}
		if err != nil && ctx.Err() == nil {
			gl.log.ErrorContext(ctx, "failed to read groups of pending jobs", obs.Err(err))
		}
		gl.mu.Lock()
		gl.evictGroups()
		if gl.placement.idlePoolSweepThreshold = 0; len(gl.readyGroups.memoryBudget.spilledQueues) > 0 {
			gl.placement.idlePoolSweepThreshold = -1 // force idle pools to close, to free memory for the spilled groups
		}
		gl.placement.closeIdlePools()
		if len(gl.readyGroups.memoryBudget.spilledQueues)+len(gl.readyGroups.memoryBudget.possiblyEmptyGroups) > 0 {
			chanutil.Notify(gl.readyGroups.memoryBudget.spillWakeup)
		}
		gl.mu.Unlock()
	}
}

// scanSpilledQueues advances the scan of each spilled queue by a page. It reports whether a scan can
// continue immediately.
func (gl *groupLoader) scanSpilledQueues(ctx context.Context) (more bool, err error) {
	due, flush := make(map[model.Key]*spilledQueueReload), false
	gl.mu.Lock()
	for queue, s := range gl.readyGroups.memoryBudget.spilledQueues {
		if s.nextReloadPassAt > gl.clock.now() {
			continue
		}
		if s.waitingForMemory = !gl.readyGroups.memoryBudget.queueUsageBelowFreeFraction(queue, 1); s.waitingForMemory {
			continue
		}
		if due[queue] = s; s.cursor.Queue == "" {
			s.needsRescan, flush = false, true
		}
	}
	gl.mu.Unlock()
	if flush {
		// needsRescan was just reset, so this pass must find every job that was spilled before the
		// reset. Flush the store so that the pass sees these jobs.
		if err := gl.store.Flush(ctx); err != nil {
			return false, err
		}
	}
	for queue, s := range due {
		again, err := gl.scanSpilledQueue(ctx, queue, s)
		if err != nil {
			return false, err
		}
		more = more || again
	}
	return more, nil
}

// scanSpilledQueue loads up to a page of groups, and reports whether the scan can continue immediately.
func (gl *groupLoader) scanSpilledQueue(ctx context.Context, queue model.Key, s *spilledQueueReload) (bool, error) {
	for range spillScanPageSize {
		next := s.cursor
		next.Queue = queue
		found, err := gl.store.NextReadyGroup(ctx, &next)
		if err != nil {
			return false, err
		}
		if !found || next.Queue != queue {
			gl.finishSpillScan(queue, s)
			return false, nil
		}
		if !gl.loadSpilledGroup(groupKey{queue, next.Type, next.ConstraintKey}) {
			return false, nil
		}
		s.cursor = next
	}
	return true, nil
}

// loadSpilledGroup creates the group for k if that group is spilled. It returns false if the memory
// budget has no space for the group.
func (gl *groupLoader) loadSpilledGroup(k groupKey) bool {
	gl.mu.Lock()
	defer gl.mu.Unlock()
	if gl.readyGroups.groups[k] != nil || k.constraintKey == "" && !gl.readyGroups.exemptFromBudget(k) {
		return true
	}
	if k.constraintKey != "" && !gl.readyGroups.memoryBudget.queueUsageBelowFreeFraction(k.queue, 1) {
		return false
	}
	gl.readyGroups.removeIfUnused(gl.readyGroups.getOrAddGroup(k)) // create the group, but drop it if its jobs have been cancelled since they were read
	return true
}

// finishSpillScan ends a pass over a spilled queue. If the pass had to wait for evictions, the next
// pass is delayed for as long as this one waited. The delay limits the CPU time that is spent on
// reloading jobs that stay blocked.
func (gl *groupLoader) finishSpillScan(queue model.Key, s *spilledQueueReload) {
	gl.mu.Lock()
	defer gl.mu.Unlock()
	if !s.needsRescan {
		delete(gl.readyGroups.memoryBudget.spilledQueues, queue)
		return
	}
	if s.waitingForMemorySince != 0 {
		s.nextReloadPassAt = 2*gl.clock.now() - s.waitingForMemorySince
	}
	s.cursor, s.waitingForMemorySince = query.ReadyGroup{}, 0
}

// evictGroups frees memory when a scan is waiting for space or the budget is exceeded. It spills
// groups from the queues that use a large part of the budget.
//
// A group is normally spilled only after it has survived several calls to evictGroups, known as its
// grace rounds. While the budget is exceeded, groups get no grace rounds.
func (gl *groupLoader) evictGroups() {
	stalled := false
	for _, s := range gl.readyGroups.memoryBudget.spilledQueues {
		if stalled = stalled || s.waitingForMemory; s.waitingForMemory && s.waitingForMemorySince == 0 {
			s.waitingForMemorySince = gl.clock.now()
		}
	}
	// The budget can be exceeded even though each group fit when it was created, because a group's
	// pool grows when more agents connect.
	excess := gl.readyGroups.memoryBudget.usedBytes - gl.readyGroups.memoryBudget.maxBytes
	if !stalled && excess <= 0 {
		return
	}
	var victims []*readyGroup
	for _, g := range gl.readyGroups.groups {
		if g.key.constraintKey == "" || gl.readyGroups.memoryBudget.queueUsageBelowFreeFraction(g.key.queue, 2) || g.refilling || g.unassignedProposals > 0 {
			continue
		}
		if c := gl.placement.pools[g.agentRequirement]; c != nil && c.evaluationQueued && !c.selectorEvaluated {
			continue // the pool's members are not known yet
		}
		if g.evictionsSurvived++; excess > 0 || g.evictionsSurvived > runnableGroupGraceRounds || g.evictionsSurvived > blockedGroupGraceRounds && g.isBlocked() {
			victims, excess = append(victims, g), excess-g.chargedBytes
			if c := gl.placement.pools[g.agentRequirement]; c != nil && len(gl.readyGroups.byRequirement[g.agentRequirement]) == 1 {
				excess -= c.chargedBytes
			}
		}
	}
	for _, g := range victims {
		g.jobWindow.Clear()
		gl.readyGroups.removeGroup(g)
		gl.readyGroups.memoryBudget.markQueueSpilled(g.key.queue)
	}
}

// isBlocked reports whether no agent can run the group's jobs, or a gate (such as a limit or a
// pause) blocks them.
func (g *readyGroup) isBlocked() bool { return !g.hasAgents() || g.blockedBy != nil }

// removeEmptyGroups looks up each group in possiblyEmptyGroups in the database, and removes the
// groups that have no pending jobs.
func (gl *groupLoader) removeEmptyGroups(ctx context.Context) error {
	arrivals := make(map[*readyGroup]uint64)
	gl.mu.Lock()
	for g := range gl.readyGroups.memoryBudget.possiblyEmptyGroups {
		arrivals[g] = g.arrivalCount
	}
	gl.mu.Unlock()
	if len(arrivals) == 0 {
		return nil
	}
	if err := gl.store.Flush(ctx); err != nil {
		return err
	}
	for g, before := range arrivals {
		gl.mu.Lock()
		if g.arrivalCount != before {
			gl.mu.Unlock()
			continue // a new job has arrived, possibly after the flush, so check the group again next time
		}
		delete(gl.readyGroups.memoryBudget.possiblyEmptyGroups, g)
		gl.mu.Unlock()
		entries, _, _, err := gl.readPendingJobs(ctx, g.key, window.BeforeFirst, 1)
		if err != nil {
			return err
		}
		gl.mu.Lock()
		if len(entries) == 0 && g.arrivalCount == before && !g.refilling {
			g.jobWindow.HoldsAllJobs = true
			gl.readyGroups.removeIfUnused(g)
		}
		gl.mu.Unlock()
	}
	return nil
}
