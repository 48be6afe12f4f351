package store

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// InitLocks gives j, which has not been stored yet, its Locks if it has a concurrency limit. If j executes a
// workflow step, run is that step's run, or nil if the run is already stored.
func (a *Jobs) InitLocks(j *model.Job, run *model.Run) {
	if a.SchemaVersion < gate.Locks || len(j.Concurrency) == 0 {
		return
	}

	j.Locks = new(model.Locks)
	for ancestor := a.waitingJob(j, run); ancestor != nil; ancestor = a.waitingJob(ancestor, nil) {
		if ancestor.MayLockFor(j.Spec) {
			j.Locks.Ancestors = append(j.Locks.Ancestors, ancestor.ID)
		}
	}
}

// waitingJob returns the job that waits for j, directly or through workflow runs, or nil. See InitLocks for run.
func (a *Jobs) waitingJob(j *model.Job, run *model.Run) *model.Job {
	if j.Parent != nil {
		return a.Find(j.Parent.Job)
	}
	if run == nil && j.RunStep != nil {
		run = entry.Load(a.runRows.Get, j.RunStep.Run)
	}
	return a.JobWaitingFor(run)
}

// JobWaitingFor returns the job that waits for a run or for one of its ancestors, or nil. The run may be nil.
func (a *Jobs) JobWaitingFor(run *model.Run) *model.Job {
	for run != nil && run.Parent != nil {
		run = entry.Load(a.runRows.Get, run.Parent.Run)
	}
	if run == nil || run.ParentJob == nil {
		return nil
	}
	return a.Find(run.ParentJob.Job)
}

// updateLocks adjusts the Locks of next, which replaces old.
//
// A job that got its limits under cluster version 1 never has Locks. Its descendants from that time do not list
// it as an ancestor, so they would wait forever for a lock that it held.
func (a *Jobs) updateLocks(old, next *model.Job) {
	switch {
	case old.Spec != next.Spec && !slices.Equal(old.Concurrency, next.Concurrency):
		a.InitLocks(next, nil)
	case !old.MayHoldKeys() && !next.State.Terminal():
		next.SetHeldLocks(nil)
	}
}

// ReleaseKeys frees the locks and the ordering key that a finished job has kept.
func (a *Jobs) ReleaseKeys(old *model.Job) {
	j := new(*old)
	j.KeepsKeysFor = 0
	j.SetHeldLocks(nil)
	a.Store(old, j)
	a.Events.EmitJob(job.JobDependenciesChanged, j).Detail = fact.KeysReleased.Text()
}
