package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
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
	groupOverheadBytes, limitKeyOverheadBytes, poolOverheadBytes = 1000, 600, 1500

	// spillScanInterval is how often the database is scanned while a queue is spilled, which means
	// that some of its groups are not in memory. A scan reads spillScanPageSize groups from one
	// queue before it moves to the next queue.
	spillScanInterval = 50 * time.Millisecond
	spillScanPageSize = 128
	// groupCleanupInterval is the minimum time between two eviction rounds. It is also the minimum
	// time between two searches for unused groups and pools.
	groupCleanupInterval = time.Second
	// Unless the memory budget is exceeded, a group survives this many eviction rounds:
	//   - blockedGroupGraceRounds, if the group has no agent or is blocked by a gate.
	//   - runnableGroupGraceRounds, if the group is only waiting for a busy agent.
	blockedGroupGraceRounds, runnableGroupGraceRounds = 1, 10
)

// unservedGroupsAccount is a special key in groupMemoryBudget.bytesByQueue. A group's memory is
// charged to this shared key if the group has no constraints and was created while no agent served
// its queue and job type.
const unservedGroupsAccount model.Key = ""

// groupMemoryBudget tracks and limits the memory that ready groups use. A group does not count
// toward the budget if it has no constraints and an agent serves it.
type groupMemoryBudget struct {
	maxBytes, usedBytes int
	bytesByQueue        map[model.Key]int
	// spilledQueues holds the queues that may have pending jobs whose group is not in memory.
	spilledQueues map[model.Key]*spilledQueueReload
	// unservedGroupsSpilled becomes true when a group without constraints is spilled (left out of
	// memory) because no agent serves it. It stays true for the rest of the term.
	unservedGroupsSpilled bool
	// possiblyEmptyGroups holds blocked groups that may have no jobs left. removeEmptyGroups checks
	// these groups.
	//
	// The scheduler normally discovers that a group is empty when it tries to load more of the
	// group's jobs from the database. Most blocked groups need the separate check because the
	// scheduler does not load jobs for them.
	possiblyEmptyGroups map[*readyGroup]struct{}
	spillWakeup         chan struct{}
}

// spilledQueueReload tracks the reloading of a queue whose groups were evicted from memory. The
// reload scans the queue's groups, and one complete scan is called a pass. Any goroutine may set
// needsRescan. Only spillLoop uses the other fields.
type spilledQueueReload struct {
	// needsRescan is set if a group was spilled since the pass started.
	needsRescan bool
	// cursor is the last group that was handled. It is zero between passes.
	cursor query.ReadyGroup
	// waitingForMemorySince is when the current pass first had to wait for other groups to be
	// evicted from memory. It is zero if the pass has not waited.
	waitingForMemorySince time.Duration
	waitingForMemory      bool
	nextReloadPassAt      time.Duration
}

func newGroupBudget(limit int) groupMemoryBudget {
	return groupMemoryBudget{
		maxBytes:            limit,
		bytesByQueue:        make(map[model.Key]int),
		spilledQueues:       make(map[model.Key]*spilledQueueReload),
		possiblyEmptyGroups: make(map[*readyGroup]struct{}),
		spillWakeup:         make(chan struct{}, 1),
	}
}

// queueUsageBelowFreeFraction reports whether a queue uses less memory than the budget's free
// memory divided by parts. For example, with 100 MB free and parts = 2, the queue must use less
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
	b.bytesByQueue[queue] += bytes
	if b.bytesByQueue[queue] == 0 {
		delete(b.bytesByQueue, queue)
	}
}

// hasRoomForGroup reports whether the memory budget has space to create the group with key k.
//
// The limit is stricter if k's queue is spilled, which means that some of its groups are only in
// the database. The stricter limit leaves space for spillLoop to load those groups. Otherwise new
// jobs could take all the space, and older jobs would never be loaded.
//
// The shared account of unserved groups without constraints has the strictest limit.
func (b *groupMemoryBudget) hasRoomForGroup(k groupKey) bool {
	if k.constraintKey == "" {
		return b.queueUsageBelowFreeFraction(unservedGroupsAccount, 3)
	}
	if b.spilledQueues[k.queue] != nil {
		return b.queueUsageBelowFreeFraction(k.queue, 2)
	}
	return b.queueUsageBelowFreeFraction(k.queue, 1)
}

// mayBeSpilled reports whether the group with key k may have been spilled (evicted from memory). If
// so, the database may have pending jobs for k even though the group is not in memory.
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

// exemptFromBudget reports whether the group with key k is created even when the memory budget is
// used up. A group is exempt if it has no constraints and some agent serves it.
func (rg *readyGroups) exemptFromBudget(k groupKey) bool {
	if k.constraintKey != "" {
		return false
	}
	for _, c := range rg.classesByKey {
		if c.serves(requirementOf(k)) {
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

	// Multiply by 3, because the group's constraints are in memory three times: once encoded, once
	// decoded, and once as the keys of limiters or of a pool.
	stringBytes := 3 * (len(g.key.constraintKey) + len(g.key.queue) + len(g.key.jobType))
	limitKeys := len(g.constraints.semaphoreClaims) + len(g.constraints.rateClaims)
	size := groupOverheadBytes + stringBytes + limitKeyOverheadBytes*limitKeys
	if g.agentRequirement.needsPool() || g.constraints.stickyKey != nil {
		size += poolOverheadBytes
	}
	return size
}

// getGroupOrMarkSpilled returns the group for a pending job, creating the group if needed. If a new
// group does not fit in the memory budget, it marks the group as spilled and returns nil. spillLoop
// will load the group later.
func (rg *readyGroups) getGroupOrMarkSpilled(k groupKey) *readyGroup {
	if g := rg.groups[k]; g != nil {
		return g
	}

	// Spill the group if it does not fit in the memory budget. A group with a when_full policy may
	// exceed its queue's share, as long as the total budget has space. The policy must be applied
	// immediately, and that requires the group to be in memory.
	memory := &rg.memoryBudget
	fits := memory.hasRoomForGroup(k) || (memory.usedBytes < memory.maxBytes && hasWhenFullPolicy(k))
	if !fits && !rg.exemptFromBudget(k) {
		memory.markGroupSpilled(k)
		return nil
	}
	return rg.getOrAddGroup(k)
}

// hasWhenFullPolicy reports whether any limit of k has a when_full policy other than waiting.
func hasWhenFullPolicy(k groupKey) bool {
	c, err := k.constraintKey.Constraints()
	if err != nil {
		return false
	}
	return slices.ContainsFunc(c.Concurrency, func(x job.Concurrency) bool { return x.WhenFull != job.QueueWhenFull }) ||
		slices.ContainsFunc(c.Rate, func(x job.Rate) bool { return x.WhenFull != job.QueueWhenFull })
}

// loadGroups creates the groups for the stored pending jobs. If a group does not fit in the memory
// budget, it is marked as spilled instead.
func (gl *groupLoader) loadGroups(ctx context.Context) error {
	var cursor query.ReadyGroup
	for {
		if found, err := gl.store.NextReadyGroup(ctx, &cursor); err != nil || !found {
			return err
		}

		k := groupKey{queue: cursor.Queue, jobType: cursor.Type, constraintKey: cursor.ConstraintKey}
		if gl.budget.hasRoomForGroup(k) || gl.readyGroups.exemptFromBudget(k) {
			gl.readyGroups.addGroup(&readyGroup{key: k, jobWindow: window.Window{CoveredThrough: window.BeforeFirst}})
		} else {
			gl.budget.markGroupSpilled(k)
		}
	}
}

// spillLoop loads spilled groups, and releases groups and pools that have no jobs.
//
// Each round spends groupCleanupInterval on scanning, and then cleans up once. After an error, the round
// stops scanning but still waits out the interval, so that a failing database is not retried in a tight loop.
func (gl *groupLoader) spillLoop(ctx context.Context) {
	for chanutil.Wait(ctx, gl.budget.spillWakeup) {
		var err error
		for until := gl.clock.now() + groupCleanupInterval; gl.clock.now() < until; {
			more := false
			if err == nil {
				more, err = gl.scanSpilledQueues(ctx)
			}
			if !more && !ctxutil.Sleep(ctx, spillScanInterval) {
				return
			}
		}

		if err == nil {
			err = gl.removeEmptyGroups(ctx)
		}
		obs.LogFailure(ctx, gl.log, err, "failed to read groups of pending jobs")

		gl.freeMemory()
	}
}

// freeMemory evicts groups and closes idle pools. It wakes spillLoop again if work remains.
func (gl *groupLoader) freeMemory() {
	gl.mu.Lock()
	defer gl.mu.Unlock()

	gl.evictGroups()
	if len(gl.budget.spilledQueues) > 0 {
		gl.placement.closeIdlePools() // however few there are, to make room for the spilled groups
	} else {
		gl.placement.idlePoolSweepThreshold = 0
		gl.placement.closeIdlePoolsIfDue()
	}

	if len(gl.budget.spilledQueues)+len(gl.budget.possiblyEmptyGroups) > 0 {
		chanutil.Notify(gl.budget.spillWakeup)
	}
}

// scanSpilledQueues loads the next page of job groups for each queue whose groups were evicted from
// memory. It returns true if the caller can load another page immediately.
func (gl *groupLoader) scanSpilledQueues(ctx context.Context) (more bool, err error) {
	due, needsFlush := make(map[model.Key]*spilledQueueReload), false
	gl.mu.Lock()
	for queue, reload := range gl.budget.spilledQueues {
		if reload.nextReloadPassAt > gl.clock.now() {
			continue
		}
		reload.waitingForMemory = !gl.budget.queueUsageBelowFreeFraction(queue, 1)
		if reload.waitingForMemory {
			continue
		}
		due[queue] = reload
		if startsPass := reload.cursor.Queue == ""; startsPass {
			reload.needsRescan = false
			needsFlush = true
		}
	}
	gl.mu.Unlock()

	if needsFlush {
		// Flush the store so that this pass sees every job that has been spilled so far. Because
		// needsRescan was just cleared, no later pass would look for a job that this pass missed.
		if err := gl.store.Flush(ctx); err != nil {
			return false, err
		}
	}

	for queue, reload := range due {
		again, err := gl.scanSpilledQueue(ctx, queue, reload)
		if err != nil {
			return false, err
		}
		more = more || again
	}
	return more, nil
}

// scanSpilledQueue loads the next page of a queue's job groups from the database into memory. It
// returns true if the caller can load another page immediately. It returns false if the scan has
// finished or the memory budget is full.
func (gl *groupLoader) scanSpilledQueue(ctx context.Context, queue model.Key, reload *spilledQueueReload) (bool, error) {
	for range spillScanPageSize {
		next := reload.cursor
		next.Queue = queue
		found, err := gl.store.NextReadyGroup(ctx, &next)
		if err != nil {
			return false, err
		}
		if !found || next.Queue != queue {
			gl.finishSpillScan(queue, reload)
			return false, nil
		}
		if !gl.loadSpilledGroup(groupKey{queue, next.Type, next.ConstraintKey}) {
			return false, nil
		}
		reload.cursor = next
	}
	return true, nil
}

// loadSpilledGroup recreates the group for k in memory if that group was spilled (evicted). It
// returns false if the memory budget has no space for the group.
func (gl *groupLoader) loadSpilledGroup(k groupKey) bool {
	gl.mu.Lock()
	defer gl.mu.Unlock()

	if gl.readyGroups.groups[k] != nil {
		return true
	}
	if k.constraintKey == "" && !gl.readyGroups.exemptFromBudget(k) {
		return true // skip it: no agent serves the group, and a new agent class triggers another scan
	}
	if k.constraintKey != "" && !gl.budget.queueUsageBelowFreeFraction(k.queue, 1) {
		return false
	}

	// Create the group, and then drop it if its jobs were cancelled after the scan read them.
	gl.readyGroups.removeIfUnused(gl.readyGroups.getOrAddGroup(k))
	return true
}

// finishSpillScan ends a pass over a spilled queue. If the pass spent time waiting for evictions to
// free memory, the next pass is delayed by the same amount of time. The delay limits the CPU time
// spent on reloading jobs that stay blocked.
func (gl *groupLoader) finishSpillScan(queue model.Key, reload *spilledQueueReload) {
	gl.mu.Lock()
	defer gl.mu.Unlock()
	if !reload.needsRescan {
		delete(gl.budget.spilledQueues, queue)
		return
	}
	if reload.waitingForMemorySince != 0 {
		now := gl.clock.now()
		waited := now - reload.waitingForMemorySince
		reload.nextReloadPassAt = now + waited
	}
	reload.cursor = query.ReadyGroup{}
	reload.waitingForMemorySince = 0
}

// evictGroups frees memory by spilling groups (removing them from memory). It acts only if a scan
// is waiting for memory or the budget is exceeded. It chooses groups from the queues that use a
// large part of the budget.
//
// Normally, a group gets a grace period of one or more calls to evictGroups before it is spilled.
// While the budget is exceeded, there is no grace period.
func (gl *groupLoader) evictGroups() {
	stalled := false
	for _, reload := range gl.budget.spilledQueues {
		stalled = stalled || reload.waitingForMemory
		if reload.waitingForMemory && reload.waitingForMemorySince == 0 {
			reload.waitingForMemorySince = gl.clock.now()
		}
	}

	// The budget can be exceeded even though each group fit when it was created, because a group's
	// pool grows when more agents connect.
	excess := gl.budget.usedBytes - gl.budget.maxBytes
	if !stalled && excess <= 0 {
		return
	}

	for _, g := range gl.chooseVictims(excess) {
		g.jobWindow.Clear()
		gl.readyGroups.removeGroup(g)
		gl.budget.markQueueSpilled(g.key.queue)
	}
}

// chooseVictims counts an eviction round for each group that could be evicted. It returns the groups whose grace
// period has ended, and as many others as are needed to free excess bytes.
func (gl *groupLoader) chooseVictims(excess int) (victims []*readyGroup) {
	for _, g := range gl.readyGroups.groups {
		if g.key.constraintKey == "" || gl.budget.queueUsageBelowFreeFraction(g.key.queue, 2) || g.expectsJobs() {
			continue
		}
		pool := gl.placement.pools[g.agentRequirement]
		if pool != nil && pool.evaluationQueued && pool.selectorPhase != selectorEvaluated {
			continue // the pool's members are not known yet
		}

		grace := runnableGroupGraceRounds
		if g.isBlocked() {
			grace = blockedGroupGraceRounds
		}
		g.evictionsSurvived++
		if excess > 0 || g.evictionsSurvived > grace {
			victims = append(victims, g)
			excess -= g.chargedBytes
			if pool != nil && len(gl.readyGroups.byRequirement[g.agentRequirement]) == 1 {
				excess -= pool.chargedBytes // the pool has no other group, so it can be closed too
			}
		}
	}

	return victims
}

// isBlocked reports whether no agent can run the group's jobs, or a gate (such as a limit or a
// pause) blocks them.
func (g *readyGroup) isBlocked() bool { return !g.hasAgents() || g.blockedBy != nil }

// removeEmptyGroups looks up each group in possiblyEmptyGroups in the database, and removes the
// groups that have no pending jobs.
func (gl *groupLoader) removeEmptyGroups(ctx context.Context) error {
	arrivals := make(map[*readyGroup]uint64)
	gl.mu.Lock()
	for g := range gl.budget.possiblyEmptyGroups {
		arrivals[g] = g.arrivalCount
	}
	gl.mu.Unlock()
	if len(arrivals) == 0 {
		return nil
	}

	if err := gl.store.Flush(ctx); err != nil {
		return err
	}

	for g, arrivalsBefore := range arrivals {
		gl.mu.Lock()
		if g.arrivalCount != arrivalsBefore {
			gl.mu.Unlock()
			continue // a new job has arrived, possibly after the flush, so check the group again next time
		}
		delete(gl.budget.possiblyEmptyGroups, g)
		gl.mu.Unlock()

		entries, err := gl.readPendingJobs(ctx, g.key, window.BeforeFirst, 1)
		if err != nil {
			return err
		}

		gl.mu.Lock()
		if len(entries) == 0 && g.arrivalCount == arrivalsBefore && !g.refilling {
			g.jobWindow.HoldsAllJobs = true
			gl.readyGroups.removeIfUnused(g)
		}
		gl.mu.Unlock()
	}
	return nil
}
