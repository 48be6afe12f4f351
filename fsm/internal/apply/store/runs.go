package store

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// Runs reads and writes the rows of workflow runs.
type Runs struct {
	*entry.Context
	rows        *rowcache.Table[job.ID, model.Run]
	items       *tables.RunItemTable
	storedBytes *tables.StoredBytesTable

	// Observers are called in order before a run is stored. For a new run, old is nil. For a deleted
	// run, next is nil.
	Observers []func(old, next *model.Run)
}

// Find returns a run, or nil if it does not exist.
func (a *Runs) Find(id job.ID) *model.Run { return entry.Must(a.Read(id)) }

// Cached returns a run if it is in memory, and otherwise nil. Each replica caches different runs, so the
// caller must fall back on Find to get the same result everywhere.
func (a *Runs) Cached(id job.ID) *model.Run { return a.rows.Row(id) }

// Read is like Find, but returns read errors. It is for the functions that also run outside apply.
func (a *Runs) Read(id job.ID) (*model.Run, error) {
	return a.rows.Get(context.Background(), id)
}

// Require returns a run in the command's namespace, or a rejection if there is none.
func (a *Runs) Require(id job.ID) (*model.Run, *job.Error) {
	r := a.Find(id)
	if r == nil || r.Namespace != a.Namespace || a.Catalog.InDeletedNamespace(r.Namespace, id) {
		return nil, fact.RunNotFound.Reject(id)
	}
	return r, nil
}

// isWithinCleanup reports whether a step of r is a compensation or a finally step, or is nested in one.
func (a *Runs) isWithinCleanup(r *model.Run, step string) bool {
	s := r.Step(step)
	isCleanupStep := s != nil && s.IsCleanup
	if isCleanupStep || r.State == job.RunCompensating {
		return true
	}

	if r.Parent == nil {
		return false
	}
	parent := a.Find(r.Parent.Run)
	return parent != nil && a.isWithinCleanup(parent, r.Parent.Step)
}

// NewRun allocates an ID and returns a new run without storing it.
func (a *Runs) NewRun(spec *model.RunSpec, key string) *model.Run {
	state := job.RunRunning
	if spec.ConcurrencyKey != "" {
		state = job.RunPending
	}
	return &model.Run{
		ID:             a.IssueID(),
		Namespace:      a.Namespace,
		RunSpec:        *spec,
		RunStatus:      model.RunStatus{State: state},
		CreatedAt:      a.Now,
		CreatedBy:      a.Actor,
		IdempotencyKey: key,
	}
}

// Store stores next as the new version of the workflow run old. It calls the observers first.
// For a new run, old is nil. For a deleted run, next is nil.
func (a *Runs) Store(old, next *model.Run) {
	run := cmp.Or(next, old)
	for _, observe := range a.Observers {
		observe(old, next)
	}

	a.storedBytes.Add(run.Namespace, -record.StoredRunSize(old), IsOpenRun(old))
	a.storedBytes.Add(run.Namespace, record.StoredRunSize(next), IsOpenRun(next))
	switch {
	case next == nil:
		a.rows.Remove(old.ID)
	case old == nil:
		a.rows.Insert(next.ID, next)
	default:
		a.rows.Put(next.ID, next)
	}
}

// Grow stores a version of a run that is extraBytes larger and otherwise of no interest to the
// observers. Unlike Store, it does not scan the whole inbox to measure the run.
func (a *Runs) Grow(next *model.Run, extraBytes int) {
	a.rows.PutGrown(next.ID, next, extraBytes)
}

// IsOpenRun reports whether r exists and has not ended.
func IsOpenRun(r *model.Run) bool { return r != nil && !r.State.Ended() }

// PutItem stores an item of a run, or deletes it if item is nil. It updates run.ItemBytes, so run
// must be a new version that has not been stored yet.
func (a *Runs) PutItem(run *model.Run, ref job.StepRef, item *model.RunItem) {
	old := entry.Load(a.items.Get, ref)
	run.ItemBytes += record.StoredItemSize(item) - record.StoredItemSize(old)
	if item == nil {
		a.items.Remove(ref)
	} else {
		a.items.Put(ref, item)
	}
}
