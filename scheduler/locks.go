package scheduler

import (
	"cmp"
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// A concurrency limit of 1 is a lock. Its semaphore covers attempts, and a keyLock covers the time between the
// attempts of a job that has saved progress. Only the lock's owner and the owner's descendants get to the semaphore.
//
// The job rows record the held locks (model.Locks), so a new leader reads them from there.

// keyLock is a lock that at least one job holds.
type keyLock struct {
	key model.Key
	// holders is in the order of job IDs, so each job precedes its descendants.
	holders []*lockHolder
	dispatchBlocker
}

// lockHolder is a job that holds locks.
type lockHolder struct {
	jobID             job.ID
	keys              []model.Key
	displacementScope string
	queueAndType      string
	// isStopping is set once the job's cancellation has been proposed or requested.
	isStopping bool
	// hasFinished is set while the job keeps its locks only for a descendant.
	hasFinished bool
}

// owner returns the innermost holder. Its ancestors wait for it like any other job.
func (l *keyLock) owner() job.ID { return l.holders[len(l.holders)-1].jobID }

func (l *keyLock) hasCapacity(g *readyGroup) bool {
	return slices.Contains(g.constraints.lockHolders, l.owner())
}

func (l *keyLock) armWakeup(*readyGroup) {}

// isLock reports whether the claim is one of the job's own concurrency limits, and allows one job at a time.
func (c *semaphoreClaim) isLock() bool { return c.isOwnLimit && c.effectiveLimit() == 1 }

// lockKeys returns the keys of the claims that are locks, without their namespace. c may be nil.
func (c *dispatchConstraints) lockKeys() (keys []string) {
	if c == nil {
		return nil
	}
	for i := range c.semaphoreClaims {
		if claim := &c.semaphoreClaims[i]; claim.isLock() {
			keys = append(keys, nameWithoutNamespace(claim.key))
		}
	}
	return keys
}

// blockingLock returns a lock that g needs and may not use, or nil.
func (li *limiters) blockingLock(g *readyGroup) *keyLock {
	if len(li.locks) == 0 {
		return nil
	}
	for i := range g.constraints.semaphoreClaims {
		claim := &g.constraints.semaphoreClaims[i]
		if lock := li.locks[claim.key]; lock != nil && claim.isLock() && !lock.hasCapacity(g) {
			return lock
		}
	}
	return nil
}

// updateLocks follows the locks of the job that e is about. Call it before the job's attempt releases its units,
// so that a lock never appears to be free in between.
func (t *leaderTerm) updateLocks(e *model.Event) {
	switch {
	case e.Row != nil:
		t.readyGroups.loadLocks(e.Row)
	case !e.State.Waiting() && !e.State.Active():
		if row := t.rowIfKeepsLocks(e.Job); row != nil {
			t.readyGroups.loadLocks(row)
		} else {
			t.readyGroups.setLocks(e.Job, "", nil)
		}
	case e.State.Waiting():
		// The job has changed again, so its row at the time is unknown. Assume that it kept its locks until the
		// event of that change.
		if att := t.attempts.byJobID[e.Job]; att != nil {
			t.readyGroups.setLocks(e.Job, model.StoredNamespace(e.Subject.Namespace), att.constraints.lockKeys())
		}
	}
}

// rowIfKeepsLocks returns a job that has finished but keeps its locks, or nil. It reads only the jobs that had locks.
func (t *leaderTerm) rowIfKeepsLocks(id job.ID) *model.Job {
	att := t.attempts.byJobID[id]
	if t.limiters.lockHolders[id] == nil && (att == nil || len(att.constraints.lockKeys()) == 0) {
		return nil
	}
	row, err := t.scheduler.machine.Job(context.Background(), id)
	if err != nil || !row.KeepsKeys() {
		return nil
	}
	return row
}

// loadLocks makes a job hold the locks that its row lists.
func (rg *readyGroups) loadLocks(row *model.Job) {
	if holder := rg.setLocks(row.ID, row.Namespace, row.HeldLocks()); holder != nil {
		holder.displacementScope = row.DisplacementScope
		holder.queueAndType = model.QueueAndType(row.Queue, row.Type)
		holder.isStopping = row.Stopping() || row.KeepsKeys() || holder.isStopping && !holder.hasFinished
		holder.hasFinished = row.KeepsKeys()
	}
}

// setLocks makes a job hold exactly the named locks. It returns the holder, or nil if there are no names.
func (rg *readyGroups) setLocks(id job.ID, namespace string, names []string) *lockHolder {
	li := rg.limiters
	var keys []model.Key
	for _, name := range names {
		keys = append(keys, model.KeyOf(namespace, name))
	}
	old := li.lockHolders[id]
	if old == nil && keys == nil || old != nil && slices.Equal(old.keys, keys) {
		return old
	}

	var changed []*keyLock
	if old != nil {
		delete(li.lockHolders, id)
		changed = li.removeHolder(old)
	}
	if keys != nil {
		li.lockHolders[id] = &lockHolder{jobID: id, keys: keys}
		changed = append(changed, li.addHolder(li.lockHolders[id])...)
	}

	for _, lock := range changed {
		rg.offerBlockedGroups(&lock.dispatchBlocker)
	}
	return li.lockHolders[id]
}

// addHolder adds h to its locks, and returns them.
func (li *limiters) addHolder(h *lockHolder) (locks []*keyLock) {
	for _, key := range h.keys {
		lock := li.locks[key]
		if lock == nil {
			lock = &keyLock{key: key}
			lock.limiter = lock
			li.locks[key] = lock
		}
		lock.holders = append(lock.holders, h)
		slices.SortFunc(lock.holders, func(a, b *lockHolder) int { return cmp.Compare(a.jobID, b.jobID) })
		locks = append(locks, lock)
	}
	return locks
}

// removeHolder reverses addHolder.
func (li *limiters) removeHolder(h *lockHolder) (locks []*keyLock) {
	for _, key := range h.keys {
		lock := li.locks[key]
		lock.holders = sliceutil.Remove(lock.holders, h)
		if len(lock.holders) == 0 {
			delete(li.locks, key)
		}
		locks = append(locks, lock)
	}
	return locks
}
