package fsm

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// runStore reads and writes the rows of workflow runs.
type runStore struct {
	*entryContext
	rows        *rowcache.Table[job.ID, model.Run]
	items       *tables.RunItemTable
	storedBytes *tables.StoredBytesTable

	// observers are called in order before a run is stored. For a new run, old is nil. For a deleted
	// run, next is nil.
	observers []func(old, next *model.Run)
}

// ErrNoRun returns the error for a run that does not exist.
func ErrNoRun(id job.ID) *job.Error {
	return job.Errorf(job.NotFound, "run_not_found", "run %d not found", id)
}

// find returns a run, or nil if it does not exist.
func (a *runStore) find(id job.ID) *model.Run { return must(a.read(id)) }

// read is find for the functions that also run outside apply, and therefore return read errors.
func (a *runStore) read(id job.ID) (*model.Run, error) {
	return a.rows.Get(context.Background(), id)
}

// require returns a run in the command's namespace, or a rejection if there is none.
func (a *runStore) require(id job.ID) (*model.Run, *job.Error) {
	r := a.find(id)
	if r == nil || r.Namespace != a.namespace || a.catalog.InDeletedNamespace(r.Namespace, id) {
		return nil, ErrNoRun(id)
	}
	return r, nil
}

// isWithinCleanup reports whether a step of r is a compensation or a finally step, or is nested in one.
func (a *runStore) isWithinCleanup(r *model.Run, step string) bool {
	if s := r.Step(step); s != nil && s.IsCleanup || r.State == job.RunCompensating {
		return true
	}
	if r.Parent == nil {
		return false
	}
	parent := a.find(r.Parent.Run)
	return parent != nil && a.isWithinCleanup(parent, r.Parent.Step)
}

// newRun allocates an ID and returns a new run without storing it.
func (a *runStore) newRun(spec *model.RunSpec, key string) *model.Run {
	state := job.RunRunning
	if spec.ConcurrencyKey != "" {
		state = job.RunPending
	}
	return &model.Run{
		ID: a.issueID(), Namespace: a.namespace, RunSpec: *spec, RunStatus: model.RunStatus{State: state},
		CreatedAt: a.now, CreatedBy: a.actor, IdempotencyKey: key,
	}
}

// store stores next as the new version of the workflow run old. It calls the observers first.
// For a new run, old is nil. For a deleted run, next is nil.
func (a *runStore) store(old, next *model.Run) {
	run := cmp.Or(next, old)
	for _, observe := range a.observers {
		observe(old, next)
	}
	a.storedBytes.Add(run.Namespace, -record.StoredRunSize(old), isOpenRun(old))
	a.storedBytes.Add(run.Namespace, record.StoredRunSize(next), isOpenRun(next))
	switch {
	case next == nil:
		a.rows.Remove(old.ID)
	case old == nil:
		a.rows.Insert(next.ID, next)
	default:
		a.rows.Put(next.ID, next)
	}
}

// grow stores a version of a run that is extraBytes larger and otherwise of no interest to the
// observers. Unlike store, it does not scan the whole inbox to measure the run.
func (a *runStore) grow(next *model.Run, extraBytes int) {
	a.rows.PutGrown(next.ID, next, extraBytes)
}

func isOpenRun(r *model.Run) bool { return r != nil && !r.State.Ended() }

// putItem stores an item of a run, or deletes it if item is nil. It updates run.ItemBytes, so run
// must be a new version that has not been stored yet.
func (a *runStore) putItem(run *model.Run, ref job.StepRef, item *model.RunItem) {
	old := load(a.items.Get, ref)
	run.ItemBytes += record.StoredItemSize(item) - record.StoredItemSize(old)
	if item == nil {
		a.items.Remove(ref)
	} else {
		a.items.Put(ref, item)
	}
}
