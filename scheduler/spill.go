package scheduler

import (
	"context"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// Every pending job can have constraints of its own, and therefore its own group, pool and limiters.
// Groups with constraints share a memory budget. A group that does not fit is spilled: its jobs stay
// in the database, and spillLoop scans their queue to load them when there is space. If no space
// becomes free, the loop evicts groups, so that blocked jobs cannot starve the others.
//
// Every pending job can also have its own queue or type. A group without constraints is spilled only
// if no agent serves it, and is never evicted. Such groups share one account in the budget, so that
// nothing is kept per queue. Once one has been spilled, the queues of each new class are scanned.

const (
	// Estimated bytes of a group with its tenant, of a concurrency or rate key, and of a pool.
	// Strings are counted separately.
	groupOverheadBytes, limitKeyOverheadBytes, poolOverheadBytes = 1000, 400, 1500

	// spillScanInterval is the interval between scans while a queue is spilled, and spillScanPageSize the number of
	// groups that are read from a queue before the next queue has its turn.
	spillScanInterval = 50 * time.Millisecond
	spillScanPageSize = 128
	// groupCleanupInterval is the minimum interval between evictions and between searches for unused groups
	// and pools.
	groupCleanupInterval = time.Second
	// A group survives blockedGraceEvictions evictions if it has no agent or a gate rejects it, and
	// runnableGraceEvictions if it only waits for a busy agent.
	blockedGraceEvictions, runnableGraceEvictions = 1, 10
)

// unservedAccount is the key in groupBudget.bytesByQueue for groups without constraints that had no
// agent when they were created.
const unservedAccount job.Key = ""

// groupBudget accounts for the memory of groups, except those that have an agent and no constraints.
type groupBudget struct {
	maxBytes, usedBytes int
	bytesByQueue        map[job.Key]int
	// spilledQueues has the queues that may have pending jobs without a group.
	spilledQueues map[job.Key]*spillScan
	// unservedSpilled is set for the rest of the term once a group without constraints has been
	// spilled.
	unservedSpilled bool
	// possiblyEmptyGroups has groups that may have no jobs left, but that no refill will read.
	possiblyEmptyGroups map[*readyGroup]struct{}
	kick                chan struct{}
}

// spillScan is a pass over the groups of a spilled queue. Only needsRescan is shared; the other fields
// belong to spillLoop.
type spillScan struct {
	// needsRescan is set if a group was spilled since the pass started.
	needsRescan bool
	// cursor is the last group that was handled. It is zero between passes.
	cursor query.ReadyGroup
	// stalledAt is when the pass first had to wait for an eviction, or zero.
	stalledAt time.Duration
	stalled   bool
	notBefore time.Duration
}

func newGroupBudget(limit int) groupBudget {
	return groupBudget{
		maxBytes: limit, bytesByQueue: make(map[job.Key]int), spilledQueues: make(map[job.Key]*spillScan),
		possiblyEmptyGroups: make(map[*readyGroup]struct{}), kick: make(chan struct{}, 1),
	}
}

// usesLessThanShare reports whether a queue uses less than 1/parts of the free bytes. A queue grows only while
// it uses less than is free, which leaves space for other queues.
func (b *groupBudget) usesLessThanShare(queue job.Key, parts int) bool {
	return parts*b.bytesByQueue[queue] < b.maxBytes-b.usedBytes
}

func (b *groupBudget) charge(queue job.Key, bytes int) {
	if bytes == 0 {
		return
	}
	b.usedBytes += bytes
	if b.bytesByQueue[queue] += bytes; b.bytesByQueue[queue] == 0 {
		delete(b.bytesByQueue, queue)
	}
}

// fits reports whether a new group may be created outside a scan. In a spilled queue, part of the
// space is reserved for the scan, so that new jobs cannot starve old ones.
func (b *groupBudget) fits(d groupKey) bool {
	if d.constraintKey == "" {
		return b.usesLessThanShare(unservedAccount, 3)
	}
	if b.spilledQueues[d.queue] != nil {
		return b.usesLessThanShare(d.queue, 2)
	}
	return b.usesLessThanShare(d.queue, 1)
}

// mayBeSpilled reports whether the database may have jobs for d although there is no group.
func (b *groupBudget) mayBeSpilled(d groupKey) bool {
	if d.constraintKey == "" {
		return b.unservedSpilled
	}
	return b.spilledQueues[d.queue] != nil
}

// markGroupSpilled records that d has pending jobs without a group.
func (b *groupBudget) markGroupSpilled(d groupKey) {
	if d.constraintKey == "" {
		b.unservedSpilled = true
	} else {
		b.markQueueSpilled(d.queue)
	}
}

// exemptFromBudget reports whether d has no constraints and an agent, so that its group is created in
// any case.
func (rg *readyGroups) exemptFromBudget(d groupKey) bool {
	if d.constraintKey != "" {
		return false
	}
	for _, c := range rg.classes {
		if c.serves(d) {
			return true
		}
	}
	return false
}

// budgetAccount returns the key in groupBudget.bytesByQueue that the group is charged to.
func (g *readyGroup) budgetAccount() job.Key {
	if g.key.constraintKey == "" {
		return unservedAccount
	}
	return g.key.queue
}

// markQueueSpilled records that a queue has pending jobs without a group.
func (b *groupBudget) markQueueSpilled(queue job.Key) {
	if b.spilledQueues[queue] == nil {
		b.spilledQueues[queue] = new(spillScan)
		kick(b.kick)
	}
	b.spilledQueues[queue].needsRescan = true
}

// estimateBytes returns the memory that a listed group keeps alive, apart from its window.
func (g *readyGroup) estimateBytes() int {
	if g.key.constraintKey == "" || g.constraints == nil {
		if g.hasAgents() {
			return 0
		}
		return groupOverheadBytes + 3*(len(g.key.queue)+len(g.key.typ))
	}
	// The constraints are held encoded, decoded, and as keys of limiters or of a pool.
	n := groupOverheadBytes + 3*(len(g.key.constraintKey)+len(g.key.queue)+len(g.key.typ)) + limitKeyOverheadBytes*(len(g.constraints.semaphores)+len(g.constraints.rates))
	if g.requirement.needsPool() || g.constraints.sticky != nil {
		n += poolOverheadBytes
	}
	return n
}

// groupOrSpill returns the group for a pending job, or nil if the job is left to spillLoop.
func (rg *readyGroups) groupOrSpill(d groupKey) *readyGroup {
	if g := rg.groups[d]; g != nil {
		return g
	}
	// A when_full policy must be applied now, so such a group may exceed its queue's share.
	if b := &rg.budget; !b.fits(d) && !rg.exemptFromBudget(d) && (b.usedBytes >= b.maxBytes || !hasOverflowPolicy(d)) {
		b.markGroupSpilled(d)
		return nil
	}
	return rg.getOrAddGroup(d)
}

// hasOverflowPolicy reports whether any limit of d has a when_full policy other than waiting.
func hasOverflowPolicy(d groupKey) bool {
	c, err := d.constraintKey.Constraints()
	return err == nil &&
		(slices.ContainsFunc(c.Concurrency, func(x job.Concurrency) bool { return x.WhenFull != job.QueueWhenFull }) ||
			slices.ContainsFunc(c.Rate, func(x job.Rate) bool { return x.WhenFull != job.QueueWhenFull }))
}

// loadGroups creates the groups of the stored pending jobs, as far as they fit.
func (gl *groupLoader) loadGroups(ctx context.Context) error {
	var at query.ReadyGroup
	for {
		if found, err := gl.store.NextReadyGroup(ctx, &at); err != nil || !found {
			return err
		}
		if d := (groupKey{at.Queue, at.Type, at.ConstraintKey}); gl.ready.budget.fits(d) || gl.ready.exemptFromBudget(d) {
			gl.ready.addGroup(&readyGroup{key: d, window: window.Window{CoveredThrough: window.BeforeFirst}})
		} else {
			gl.ready.budget.markGroupSpilled(d)
		}
	}
}

// spillLoop loads spilled groups, and releases groups and pools that have no jobs.
func (gl *groupLoader) spillLoop(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-gl.ready.budget.kick:
		}
		var err error
		for until := gl.clock.now() + groupCleanupInterval; gl.clock.now() < until; {
			more := false
			if err == nil {
				more, err = gl.scanQueues(ctx)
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
		gl.evict()
		if gl.placement.sweepThreshold = 0; len(gl.ready.budget.spilledQueues) > 0 {
			gl.placement.sweepThreshold = -1 // the members of idle pools use the space that the scans need
		}
		gl.placement.sweepPools()
		if len(gl.ready.budget.spilledQueues)+len(gl.ready.budget.possiblyEmptyGroups) > 0 {
			kick(gl.ready.budget.kick)
		}
		gl.mu.Unlock()
	}
}

// scanQueues advances the scan of each spilled queue by a page. It reports whether a scan can
// continue immediately.
func (gl *groupLoader) scanQueues(ctx context.Context) (more bool, err error) {
	due, flush := make(map[job.Key]*spillScan), false
	gl.mu.Lock()
	for queue, s := range gl.ready.budget.spilledQueues {
		if s.notBefore > gl.clock.now() {
			continue
		}
		if s.stalled = !gl.ready.budget.usesLessThanShare(queue, 1); s.stalled {
			continue
		}
		if due[queue] = s; s.cursor.Queue == "" {
			s.needsRescan, flush = false, true
		}
	}
	gl.mu.Unlock()
	if flush {
		// Jobs that were spilled before needsRescan was reset must be visible to the pass.
		if err := gl.store.Flush(ctx); err != nil {
			return false, err
		}
	}
	for queue, s := range due {
		again, err := gl.scanQueue(ctx, queue, s)
		if err != nil {
			return false, err
		}
		more = more || again
	}
	return more, nil
}

// scanQueue loads up to a page of groups, and reports whether the scan can continue immediately.
func (gl *groupLoader) scanQueue(ctx context.Context, queue job.Key, s *spillScan) (bool, error) {
	for range spillScanPageSize {
		next := s.cursor
		next.Queue = queue
		found, err := gl.store.NextReadyGroup(ctx, &next)
		if err != nil {
			return false, err
		}
		if !found || next.Queue != queue {
			gl.finishScan(queue, s)
			return false, nil
		}
		if !gl.loadSpilled(groupKey{queue, next.Type, next.ConstraintKey}) {
			return false, nil
		}
		s.cursor = next
	}
	return true, nil
}

// loadSpilled creates the group for d if it is spilled. It returns false if there is no space.
func (gl *groupLoader) loadSpilled(d groupKey) bool {
	gl.mu.Lock()
	defer gl.mu.Unlock()
	if gl.ready.groups[d] != nil || d.constraintKey == "" && !gl.ready.exemptFromBudget(d) {
		return true
	}
	if d.constraintKey != "" && !gl.ready.budget.usesLessThanShare(d.queue, 1) {
		return false
	}
	gl.ready.removeIfUnused(gl.ready.getOrAddGroup(d)) // its jobs may have been canceled since they were read
	return true
}

// finishScan ends a pass. A pass that needed evictions is followed by a pause of the same length,
// which limits the CPU time spent on jobs that stay blocked.
func (gl *groupLoader) finishScan(queue job.Key, s *spillScan) {
	gl.mu.Lock()
	defer gl.mu.Unlock()
	if !s.needsRescan {
		delete(gl.ready.budget.spilledQueues, queue)
		return
	}
	if s.stalledAt != 0 {
		s.notBefore = 2*gl.clock.now() - s.stalledAt
	}
	s.cursor, s.stalledAt = query.ReadyGroup{}, 0
}

// evict makes space for stalled scans. It spills groups that have had their turn, from the queues
// that use a large part of the budget. While the budget is exceeded, groups do not get their turn.
func (gl *groupLoader) evict() {
	stalled := false
	for _, s := range gl.ready.budget.spilledQueues {
		if stalled = stalled || s.stalled; s.stalled && s.stalledAt == 0 {
			s.stalledAt = gl.clock.now()
		}
	}
	// Pools grow after their groups were admitted, when more agents connect.
	excess := gl.ready.budget.usedBytes - gl.ready.budget.maxBytes
	if !stalled && excess <= 0 {
		return
	}
	var victims []*readyGroup
	for _, g := range gl.ready.groups {
		if g.key.constraintKey == "" || gl.ready.budget.usesLessThanShare(g.key.queue, 2) || g.refilling || g.unassignedProposals > 0 {
			continue
		}
		if c := gl.placement.pools[g.requirement]; c != nil && c.queued && !c.evaluated {
			continue // its agents are not known yet
		}
		if g.evictionsSurvived++; excess > 0 || g.evictionsSurvived > runnableGraceEvictions || g.evictionsSurvived > blockedGraceEvictions && g.isBlocked() {
			victims, excess = append(victims, g), excess-g.chargedBytes
			if c := gl.placement.pools[g.requirement]; c != nil && len(gl.ready.byRequirement[g.requirement]) == 1 {
				excess -= c.chargedBytes
			}
		}
	}
	for _, g := range victims {
		g.window.Clear()
		gl.ready.removeGroup(g)
		gl.ready.budget.markQueueSpilled(g.key.queue)
	}
}

// isBlocked reports whether the group has no agent or is rejected by a gate.
func (g *readyGroup) isBlocked() bool { return !g.hasAgents() || g.blockedBy != nil }

// removeEmptyGroups removes the possibly empty groups that have no pending jobs in the database.
func (gl *groupLoader) removeEmptyGroups(ctx context.Context) error {
	arrivals := make(map[*readyGroup]uint64)
	gl.mu.Lock()
	for g := range gl.ready.budget.possiblyEmptyGroups {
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
			continue // the flush may have missed a job, so check again next time
		}
		delete(gl.ready.budget.possiblyEmptyGroups, g)
		gl.mu.Unlock()
		entries, _, _, err := gl.readPending(ctx, g.key, window.BeforeFirst, 1)
		if err != nil {
			return err
		}
		gl.mu.Lock()
		if len(entries) == 0 && g.arrivalCount == before && !g.refilling {
			g.window.Complete = true
			gl.ready.removeIfUnused(g)
		}
		gl.mu.Unlock()
	}
	return nil
}
