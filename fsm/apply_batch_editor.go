package fsm

import (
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
	endCheckQueue []job.ID     // batches that the current command may have caused to finish
	notifyCost    int          // memory cost of the batches that this entry has edited; see maxNotifyCostPerEntry
}

// find returns a batch for reading, or nil if it does not exist.
func (e *batchEditor) find(id job.ID) *model.Batch {
	if e.unstoredBatch != nil && e.unstoredBatch.ID == id {
		return e.unstoredBatch
	}
	return load(e.table.Get, id)
}

// edit returns a mutable copy of a batch, or nil if it does not exist. The copy is valid until edit
// is called for another batch.
func (e *batchEditor) edit(id job.ID) *model.Batch {
	if e.unstoredBatch != nil && e.unstoredBatch.ID == id {
		return e.unstoredBatch
	}
	old := load(e.table.Get, id)
	if old == nil {
		return nil
	}
	e.storeEditedBatch()
	e.unstoredBatch = new(*old)
	e.notifyCost += 2 * record.BatchSize(old) / bytesPerNotifyCost // count the size twice: once for the batch's row and once for its callbacks
	return e.unstoredBatch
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

// queueEndCheck queues a batch so that, after the current command, the state machine checks whether
// the batch has ended.
func (e *batchEditor) queueEndCheck(b *model.Batch) {
	if b.State != job.BatchOpen && b.Unfinished() == 0 {
		e.endCheckQueue = append(e.endCheckQueue, b.ID)
	}
}

// countEndInParent records in the parent batch's counters that its child batch b has ended. It does
// nothing if the parent has been deleted.
//
// A batch can end twice: it fails, and later succeeds after its failed jobs are retried. For the
// second end, pass false as the last argument. The batch is then subtracted from the parent's count
// of failed children.
func (e *batchEditor) countEndInParent(b *model.Batch, first bool) {
	if b.Parent == 0 {
		return
	}
	p := e.edit(b.Parent)
	if p == nil {
		return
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
}
