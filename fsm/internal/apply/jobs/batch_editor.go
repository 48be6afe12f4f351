package jobs

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// find returns a batch for reading, or nil if it does not exist.
func (a *BatchApplier) find(id job.ID) *model.Batch {
	if a.unstoredBatch != nil && a.unstoredBatch.ID == id {
		return a.unstoredBatch
	}
	return entry.Load(a.rows.Get, id)
}

// edit returns a mutable copy of a batch, or nil if it does not exist. The copy is valid until edit
// is called for another batch.
func (a *BatchApplier) edit(id job.ID) *model.Batch {
	if a.unstoredBatch != nil && a.unstoredBatch.ID == id {
		return a.unstoredBatch
	}
	old := entry.Load(a.rows.Get, id)
	if old == nil {
		return nil
	}

	a.StoreEditedBatch()
	a.unstoredBatch = new(*old)
	// Count the size twice: once for the batch's row and once for its callbacks.
	a.notifyCost += 2 * record.BatchSize(old) / BytesPerNotifyCost
	return a.unstoredBatch
}

// StoreEditedBatch writes the batch being edited, if any, to the table.
func (a *BatchApplier) StoreEditedBatch() {
	if a.unstoredBatch != nil {
		a.rows.Put(a.unstoredBatch.ID, a.unstoredBatch)
		a.unstoredBatch = nil
	}
}

// setState changes the state of b and updates the table's totals. b must be a copy returned by edit.
func (a *BatchApplier) setState(b *model.Batch, next job.BatchState) {
	a.rows.AddToTotals(b, -1)
	b.State = next
	a.rows.AddToTotals(b, 1)
}

// queueEndCheck queues a batch so that, after the current command, the state machine checks whether
// the batch has ended.
func (a *BatchApplier) queueEndCheck(b *model.Batch) {
	if b.State != job.BatchOpen && b.Unfinished() == 0 {
		a.endCheckQueue = append(a.endCheckQueue, b.ID)
	}
}

// countEndInParent records in the parent batch's counters that its child batch b has ended. It does
// nothing if the parent has been deleted.
//
// A batch can end twice: it fails, and later succeeds after its failed jobs are retried. For the
// second end, isFirstEnd is false. The batch is then subtracted from the parent's count
// of failed children.
func (a *BatchApplier) countEndInParent(b *model.Batch, isFirstEnd bool) {
	if b.Parent == 0 {
		return
	}
	parent := a.edit(b.Parent)
	if parent == nil {
		return
	}

	if isFirstEnd {
		parent.Batches.Unfinished--
	} else {
		parent.Batches.Failed--
	}
	if b.State == job.BatchSucceeded {
		parent.Batches.Succeeded++
	} else {
		parent.Batches.Failed++
	}
	a.queueEndCheck(parent)
}

// EndEntry resets the work budget for the next entry.
func (a *BatchApplier) EndEntry() {
	a.notifyCost = 0
}
