package fsm

import (
	"context"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/tables"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// batchEditor modifies batches during one log entry. Consecutive commands usually affect the same
// batch. The editor therefore keeps a mutable copy of one batch and stores the copy once, instead
// of after every command.
type batchEditor struct {
	table         *tables.BatchTable
	unstoredBatch *model.Batch // the batch being edited, or nil
	endCheckQueue []job.ID     // batches that may have ended with the current command
	notifyCost    int          // memory cost of the batches that this entry has edited; see maxNotifyCostPerEntry
}

// find returns a batch for reading, or nil if it does not exist.
func (e *batchEditor) find(id job.ID) (*model.Batch, error) {
	if e.unstoredBatch != nil && e.unstoredBatch.ID == id {
		return e.unstoredBatch, nil
	}
	return e.table.Get(context.Background(), id)
}

// edit returns a mutable copy of a batch, or nil if it does not exist. The copy is valid until edit
// is called for another batch.
func (e *batchEditor) edit(id job.ID) (*model.Batch, error) {
	if e.unstoredBatch != nil && e.unstoredBatch.ID == id {
		return e.unstoredBatch, nil
	}
	old, err := e.table.Get(context.Background(), id)
	if err != nil || old == nil {
		return nil, err
	}
	e.storeEditedBatch()
	e.unstoredBatch = new(*old)
	e.notifyCost += 2 * record.BatchSize(old) / bytesPerNotifyCost // count the size twice: once for the batch's row and once for its callbacks
	return e.unstoredBatch, nil
}

// storeEditedBatch writes the batch being edited, if any, to the table.
func (e *batchEditor) storeEditedBatch() {
	if e.unstoredBatch != nil {
		e.table.Put(e.unstoredBatch.ID, e.unstoredBatch)
		e.unstoredBatch = nil
	}
}

// setState changes the state of b and updates the table's totals. b must be a copy returned by
// e.edit.
func (e *batchEditor) setState(b *model.Batch, next job.BatchState) {
	e.table.AddToTotals(b, -1)
	b.State = next
	e.table.AddToTotals(b, 1)
}

// queueEndCheck queues a batch that may have ended, to be checked after the current command.
func (e *batchEditor) queueEndCheck(b *model.Batch) {
	if b.State != job.BatchOpen && b.Unfinished() == 0 {
		e.endCheckQueue = append(e.endCheckQueue, b.ID)
	}
}

// countEndInParent updates the child counts of b's parent after b has ended. It does nothing if the
// parent has been deleted.
//
// The parameter "first" is false if b failed earlier and is now ending again because its failed
// jobs were retried successfully. In that case, b is removed from the parent's count of failed
// children.
func (e *batchEditor) countEndInParent(b *model.Batch, first bool) error {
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
	e.queueEndCheck(p)
	return nil
}
