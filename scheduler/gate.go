package scheduler

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// dispatchGates holds the conditions, other than limits, that block dispatching. The groups that they
// block share one blocker, and are all checked again when any condition ends.
type dispatchGates struct {
	pausedQueues, pausedTypes map[model.Key]bool
	pausedKeys                model.PausedLimitIndex
	pausedLimits              []*model.Limit // the limits in pausedKeys, sorted by key
	circuits                  circuitBreakers
	// restoreDelayEnd is set for a while after a restore or recovery. Agents may still be running attempts
	// that the restored state does not contain, so dispatching waits until the old leases have expired.
	restoreDelayEnd job.Time
	// remoteBlockEnds holds the types that wait longer. See gate_remote.go.
	remoteBlockEnds map[model.Key]job.Time
	// limitBlockEnds holds the namespaces whose concurrency limits wait longer. See gate_remote_limits.go.
	limitBlockEnds map[string]job.Time
	// diskFull leaves the remaining disk space to the results and logs of running jobs.
	diskFull bool
	// clusterPaused is set from a paused restore until shortly after the cluster resumes.
	clusterPaused bool

	blocker     dispatchBlocker
	readyGroups *readyGroups
}

func (dg *dispatchGates) blocks(g *readyGroup) bool {
	blocksAll := dg.diskFull || dg.clusterPaused || dg.restoreDelayEnd != 0
	awaitsRemoteWork := dg.remoteBlockEnd(g.key) != 0 || dg.limitBlockEnd(g) != 0
	return blocksAll || dg.isPaused(g.key, g.constraints) || awaitsRemoteWork || dg.circuits.blocks(g)
}

// isPaused reports whether the queue, the type or one of the limits of a job is paused.
func (dg *dispatchGates) isPaused(k groupKey, c *dispatchConstraints) bool {
	if len(dg.pausedTypes) > 0 && dg.pausedTypes[k.typeKey()] { // building the key may allocate
		return true
	}
	return dg.pausedQueues[k.queue] || dg.pausedLimit(c) != nil
}

// typeKey returns the group's job type, qualified with its namespace.
func (k groupKey) typeKey() model.Key {
	namespace, _ := k.queue.Split()
	return model.KeyOf(namespace, k.jobType)
}

// pausedLimit returns the paused limit that covers one of the keys in c, or nil. c may be nil.
func (dg *dispatchGates) pausedLimit(c *dispatchConstraints) (limit *model.Limit) {
	if c == nil {
		return nil
	}
	for _, claim := range c.semaphoreClaims { // includes the fairness key
		limit = cmp.Or(limit, dg.pausedKeys.PausingLimitForKey(claim.key))
	}
	for _, claim := range c.rateClaims {
		limit = cmp.Or(limit, dg.pausedKeys.PausingLimitForKey(claim.key))
	}
	for _, key := range c.paidRateKeys {
		limit = cmp.Or(limit, dg.pausedKeys.PausingLimitForKey(key))
	}
	return limit
}

// recheck offers the blocked groups again after a condition has ended.
func (dg *dispatchGates) recheck() { dg.readyGroups.offerBlockedGroups(&dg.blocker) }

func (dg *dispatchGates) setQueuePaused(key model.Key, paused bool) {
	dg.setPaused(dg.pausedQueues, key, paused)
}

func (dg *dispatchGates) setTypePaused(key model.Key, paused bool) {
	dg.setPaused(dg.pausedTypes, key, paused)
}

func (dg *dispatchGates) setPaused(set map[model.Key]bool, key model.Key, paused bool) {
	if paused {
		set[key] = true
		dg.readyGroups.recheckAfterPause()
	} else if set[key] {
		delete(set, key)
		dg.recheck()
	}
}

// setPausedKeys replaces the paused limits with those in a sorted list, which it takes over.
func (dg *dispatchGates) setPausedKeys(limits []*model.Limit) {
	dg.pausedLimits = slices.DeleteFunc(limits, func(l *model.Limit) bool { return l == nil || l.Paused == nil })
	dg.pausedKeys = model.NewPausedLimitIndex(dg.pausedLimits)
	dg.recheck()
	dg.readyGroups.recheckAfterPause()
}

// updatePausedKey applies the pause of one limit, which is nil if it was deleted.
func (dg *dispatchGates) updatePausedKey(key model.Key, limit *model.Limit) {
	i, wasPaused := slices.BinarySearchFunc(dg.pausedLimits, key, func(l *model.Limit, key model.Key) int { return l.ID().Compare(key) })
	switch {
	case wasPaused:
		dg.setPausedKeys(slices.Replace(dg.pausedLimits, i, i+1, limit))
	case limit != nil && limit.Paused != nil:
		dg.setPausedKeys(slices.Insert(dg.pausedLimits, i, limit))
	case len(dg.limitBlockEnds) > 0: // after a restore, only jobs with a concurrency limit wait
		dg.recheck()
	}
}

// resumeNamespaceQueues unblocks all paused queues of a namespace.
func (dg *dispatchGates) resumeNamespaceQueues(namespace string) {
	for queue := range dg.pausedQueues {
		if queueNamespace, _ := queue.Split(); queueNamespace == namespace {
			dg.setQueuePaused(queue, false)
		}
	}
}

// delayDispatchAfterRestore blocks dispatch for the rest of the waiting period that follows a
// restore. It does nothing if no such period is in effect.
func (t *leaderTerm) delayDispatchAfterRestore(row *model.SettingsRow) {
	now := t.scheduler.machine.Now()
	left := row.RestoreDelayRemaining(now)
	if left <= 0 {
		return
	}

	t.log.Info("dispatch is delayed until the leases from before the restore or recovery have expired",
		obs.Elapsed(left.Duration()))
	t.gates.restoreDelayEnd = now.Add(left)
	t.after(left.Duration(), t.gates.endRestoreDelay)
}

func (dg *dispatchGates) endRestoreDelay() {
	if dg.restoreDelayEnd != 0 {
		dg.restoreDelayEnd = 0
		dg.recheck()
	}
}
