package children

import (
	"iter"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/model"
)

// Trees follows the links between jobs and runs and their children.
type Trees interface {
	// Lineage iterates over the jobs among the given job or run and its ancestors, from the bottom up.
	Lineage(id job.ID) iter.Seq[*model.Job]
	// FirstStraggler returns an unfinished descendant of j, or zero.
	FirstStraggler(j *model.Job) job.ID
}

// KeyKeeper lets a finished job keep its locks and its ordering key until its descendants have finished too.
// Otherwise, the next job would overlap a child that is still stopping.
//
// The job names one unfinished descendant in KeepsKeysFor. When that one finishes, the search is repeated.
type KeyKeeper struct {
	*entry.Context
	jobs  *store.Jobs
	trees Trees

	ended []endedNode
}

// endedNode is a job or run that has finished. If id is zero, it has been deleted, which cuts off its descendants.
type endedNode struct{ id, parent job.ID }

// NewKeyKeeper returns a KeyKeeper. The caller connects it to the changes of jobs and runs.
func NewKeyKeeper(ctx *entry.Context, stores *store.Components, trees Trees) *KeyKeeper {
	return &KeyKeeper{Context: ctx, jobs: stores.Jobs, trees: trees}
}

// Decide sets next.KeepsKeysFor when a job with steps finishes, and clears it when the job is retried.
func (a *KeyKeeper) Decide(old, next *model.Job) {
	switch {
	case !next.State.Terminal():
		next.KeepsKeysFor = 0
	case old.State.Terminal(), a.SchemaVersion < gate.KeptKeys:
	case next.Ledger.ForceCancel, next.OwesRollback():
	case next.OrderingKey != "" && next.JobAhead == 0, next.Locks != nil && len(next.Locks.Held) > 0:
		next.KeepsKeysFor = a.trees.FirstStraggler(next)
	}
}

// TrackJob queues a job that has finished. If next is nil, the job has been deleted.
func (a *KeyKeeper) TrackJob(old, next *model.Job) {
	var parent job.ID
	switch {
	case old.Parent != nil:
		parent = old.Parent.Job
	case old.RunStep != nil:
		parent = old.RunStep.Run
	}

	mayHaveChildren := old.Trimmed || old.Ledger != nil && old.Ledger.Children > 0
	switch {
	case next == nil && mayHaveChildren:
		a.queue(0, parent)
	case next != nil && next.State.Terminal():
		a.queue(old.ID, parent)
	}
}

// TrackRun is like TrackJob, for a run.
func (a *KeyKeeper) TrackRun(old, next *model.Run) {
	var parent job.ID
	switch {
	case old == nil:
	case old.Parent != nil:
		parent = old.Parent.Run
	case old.ParentJob != nil:
		parent = old.ParentJob.Job
	}

	switch {
	case next == nil:
		a.queue(0, parent)
	case store.IsOpenRun(old) && next.State.Ended():
		a.queue(old.ID, parent)
	}
}

func (a *KeyKeeper) queue(id, parent job.ID) {
	if parent != 0 && a.SchemaVersion >= gate.KeptKeys {
		a.ended = append(a.ended, endedNode{id: id, parent: parent})
	}
}

// Drain repeats the search of each job that was waiting for a queued descendant.
func (a *KeyKeeper) Drain() {
	ended := a.ended
	a.ended = nil
	for _, node := range ended {
		for j := range a.trees.Lineage(node.parent) {
			if j.KeepsKeys() && (node.id == 0 || node.id == j.KeepsKeysFor) {
				a.searchAgain(j)
			}
		}
	}
}

func (a *KeyKeeper) searchAgain(old *model.Job) {
	straggler := a.trees.FirstStraggler(old)
	if straggler == 0 {
		a.jobs.ReleaseKeys(old)
		return
	}

	j := new(*old)
	j.KeepsKeysFor = straggler
	j.Rev = a.NextRev(old.ID, old.Rev)
	a.jobs.Put(old, j)
}

// EndEntry discards the work of an entry that was aborted.
func (a *KeyKeeper) EndEntry() { a.ended = nil }
