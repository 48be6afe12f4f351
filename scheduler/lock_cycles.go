package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// maxLockCycles limits the results of LockCycles and ContendedLocks.
const maxLockCycles = 100

// LockCycles returns the sets of jobs that wait for each other's locks. The result is nil on a follower.
func (s *Scheduler) LockCycles() []model.LockCycle {
	t := s.loadedTerm()
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	cycles := t.limiters.findLockCycles()
	return sliceutil.First(cycles, maxLockCycles)
}

// ContendedLocks returns the locks that jobs wait for and whose owners have no attempt, the oldest owners first. The
// result is nil on a follower.
func (s *Scheduler) ContendedLocks() (contended []model.ContendedLock) {
	t := s.loadedTerm()
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()

	for _, lock := range t.limiters.locks {
		if t.attempts.byJobID[lock.owner()] == nil && len(lock.waitingGroups()) > 0 {
			contended = append(contended, model.ContendedLock{Key: lock.key, Holder: lock.owner()})
		}
	}
	slices.SortFunc(contended, func(a, b model.ContendedLock) int {
		return cmp.Or(cmp.Compare(a.Holder, b.Holder), cmp.Compare(a.Key, b.Key))
	})
	return sliceutil.First(contended, maxLockCycles)
}

// waitingGroups returns the groups that have jobs and that the lock blocks.
func (l *keyLock) waitingGroups() (groups []*readyGroup) {
	for _, lane := range l.blockedGroups.lanes {
		for _, link := range lane.groupLinks {
			if link.group.jobWindow.Len() > 0 || !link.group.jobWindow.HoldsAllJobs {
				groups = append(groups, link.group)
			}
		}
	}
	return groups
}

// lockWaits returns, for each job that holds a lock, the locks that it or one of its descendants waits for.
func (li *limiters) lockWaits() map[job.ID][]*keyLock {
	waits := map[job.ID][]*keyLock{}
	for _, lock := range li.locks {
		for _, g := range lock.waitingGroups() {
			for _, id := range g.constraints.lockHolders {
				waits[id] = append(waits[id], lock)
			}
		}
	}

	for _, locks := range waits {
		slices.SortFunc(locks, func(a, b *keyLock) int { return cmp.Compare(a.key, b.key) })
	}
	return waits
}

// findLockCycles searches the waits depth first. It finds a cycle in every set of jobs that has one.
func (li *limiters) findLockCycles() (cycles []model.LockCycle) {
	waits := li.lockWaits()
	visited := map[job.ID]bool{}
	var path model.LockCycle
	var visit func(id job.ID)
	visit = func(id job.ID) {
		if start := slices.IndexFunc(path, func(w model.LockWait) bool { return w.Job == id }); start >= 0 {
			cycles = append(cycles, slices.Clone(path[start:]))
		}
		if visited[id] {
			return
		}

		visited[id] = true
		for _, lock := range slices.Compact(waits[id]) {
			path = append(path, model.LockWait{Job: id, Key: lock.key})
			visit(lock.owner())
			path = path[:len(path)-1]
		}
	}

	for _, id := range slices.Sorted(maps.Keys(waits)) {
		visit(id)
	}
	return cycles
}

// explainLock describes a lock that blocks a group, and the cycle that the lock's owner is part of, if any.
func (ex *waitExplainer) explainLock(lock *keyLock) []WaitReason {
	name := nameWithoutNamespace(lock.key)
	until := "until it finishes, sleeps or waits for a signal"
	if lock.holders[len(lock.holders)-1].hasFinished {
		until = "until its descendants have finished too"
	}
	return append([]WaitReason{{
		Kind: api.ReasonLockHeld,
		Job:  lock.owner(),
		Key:  name,
		Text: fmt.Sprintf("job %d holds concurrency limit %s %s", lock.owner(), name, until),
	}}, ex.explainLockCycle(lock.owner())...)
}

// explainLockCycle describes the cycle that a job is part of, if any.
func (ex *waitExplainer) explainLockCycle(id job.ID) []WaitReason {
	for _, cycle := range ex.limiters.findLockCycles() {
		if slices.ContainsFunc(cycle, func(w model.LockWait) bool { return w.Job == id }) {
			return []WaitReason{{Kind: api.ReasonLockCycle, Job: cycle.Newest(), Text: "deadlock: " + cycle.String()}}
		}
	}
	return nil
}
