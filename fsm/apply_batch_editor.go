package fsm

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
)

// batchEditor changes batches during one log entry. Consecutive commands mostly affect the same
// batch, so it keeps one batch open and stores a single new version of it.
type batchEditor struct {
	table   *tables.BatchTable
	open    *job.Batch // not stored yet
	toCheck []job.ID   // batches that may have ended with the current command
	cost    int        // of the edited batches; it counts toward maxNotifiedPerEntry
}

// find returns a batch for reading, or nil if it does not exist.
func (e *batchEditor) find(id job.ID) (*job.Batch, error) {
	if e.open != nil && e.open.ID == id {
		return e.open, nil
	}
	return e.table.Get(context.Background(), id)
}

// edit returns a batch for changing, or nil if it does not exist. The result is valid until edit is
// called for another batch.
func (e *batchEditor) edit(id job.ID) (*job.Batch, error) {
	if e.open != nil && e.open.ID == id {
		return e.open, nil
	}
	old, err := e.table.Get(context.Background(), id)
	if err != nil || old == nil {
		return nil, err
	}
	e.store()
	e.open = new(*old)
	e.cost += 2 * record.BatchSize(old) / notifyUnitBytes // the row and its callbacks
	return e.open, nil
}

// store stores the open batch.
func (e *batchEditor) store() {
	if e.open != nil {
		e.table.Put(e.open.ID, e.open)
		e.open = nil
	}
}

// setState changes the state of the open batch.
func (e *batchEditor) setState(b *job.Batch, next job.BatchState) {
	e.table.AddToTotals(b, -1)
	b.State = next
	e.table.AddToTotals(b, 1)
}

// scheduleCheck queues a batch that may have ended, to be checked after the current command.
func (e *batchEditor) scheduleCheck(b *job.Batch) {
	if b.State != job.BatchOpen && b.Unfinished() == 0 {
		e.toCheck = append(e.toCheck, b.ID)
	}
}

// countInParent counts the end of a batch in its parent, unless the parent has been deleted.
func (e *batchEditor) countInParent(b *job.Batch, first bool) error {
	if b.Parent == 0 {
		return nil
	}
	p, err := e.edit(b.Parent)
	if err != nil || p == nil {
		return err
	}
	if first {
		p.Batches.Unfinished--
	} else {
		p.Batches.Failed--
	}
	if b.State == job.BatchSucceeded {
		p.Batches.Succeeded++
	} else {
		p.Batches.Failed++
	}
	e.scheduleCheck(p)
	return nil
}
