package fsm

import (
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
)

// A batch ends in the entry that ends the last of its jobs, and so are its callbacks made:
// nobody has to notice, and nobody can do it twice. Whatever changes the state of a job
// passes by countJob.

// findBatch reads a batch, nil when there is none. The row is not for changing.
func (a *entryApplier) findBatch(id job.ID) (*job.Batch, error) {
	if a.openBatch != nil && a.openBatch.ID == id {
		return a.openBatch, nil
	}
	return a.tables.Batches.Get(context.Background(), id)
}

// editBatch returns a batch to be changed, nil when there is none. It is good until another
// batch is asked for: mostly the jobs of one end in a row, and then an entry makes one new
// version of it.
func (a *entryApplier) editBatch(id job.ID) (*job.Batch, error) {
	if a.openBatch != nil && a.openBatch.ID == id {
		return a.openBatch, nil
	}
	old, err := a.tables.Batches.Get(context.Background(), id)
	if err != nil || old == nil {
		return nil, err
	}
	a.storeOpenBatch()
	a.openBatch = new(*old)
	a.notifyCost += 2 * record.BatchSize(old) / notifyUnitBytes // the row and its callbacks
	return a.openBatch, nil
}

// storeOpenBatch stores the batch that was changed last.
func (a *entryApplier) storeOpenBatch() {
	if a.openBatch != nil {
		a.tables.Batches.Put(a.openBatch.ID, a.openBatch)
		a.openBatch = nil
	}
}

// setBatchState gives a batch that is changed another state.
func (a *entryApplier) setBatchState(b *job.Batch, next job.BatchState) {
	a.tables.Batches.AddToTotals(b, -1)
	b.State = next
	a.tables.Batches.AddToTotals(b, 1)
}

// countJobInBatch keeps the counts of a batch: a job of it was old, nil for a new one, and is next.
// A batch may have been deleted after its end.
func (a *entryApplier) countJobInBatch(old, next *job.Job) {
	b, err := a.editBatch(next.Batch)
	if err != nil {
		a.fatalErr = err
	}
	if b == nil {
		return
	}
	if old != nil {
		b.Jobs[old.State]--
	}
	b.Jobs[next.State]++
	if next.State.Terminal() {
		a.scheduleBatchCheck(b)
	}
}

// scheduleBatchCheck has a batch looked at when the command is complete.
func (a *entryApplier) scheduleBatchCheck(b *job.Batch) {
	if b.State != job.BatchOpen && b.Unfinished() == 0 {
		a.batchesToCheck = append(a.batchesToCheck, b.ID)
	}
}

// endBatches ends the batches of which everything has ended with a command. The end of one
// may be that of its parent, at most job.MaxBatchDepth of them in a row.
func (a *entryApplier) endBatches() error {
	for i := 0; i < len(a.batchesToCheck) && a.fatalErr == nil; i++ {
		a.fatalErr = a.endBatch(a.batchesToCheck[i])
	}
	a.batchesToCheck = a.batchesToCheck[:0]
	return a.fatalErr
}

// endBatch ends a batch, unless something of it has not ended after all. One that has failed
// succeeds when what had failed was retried, and has completed.
func (a *entryApplier) endBatch(id job.ID) error {
	old, err := a.findBatch(id)
	if err != nil || old == nil || old.State == job.BatchOpen || old.Unfinished() > 0 {
		return err
	}
	next := job.BatchFailed
	switch {
	case old.State == job.BatchCancelling:
		next = job.BatchCancelled
	case old.State == job.BatchSucceeded || old.State == job.BatchCancelled:
		return nil
	case old.NoFailures():
		next = job.BatchSucceeded
	}
	if next == old.State {
		return nil
	}
	first := !old.State.Ended()
	b, err := a.editBatch(id)
	if err != nil {
		return err
	}
	a.setBatchState(b, next)
	if first {
		b.EndedAt = a.now
	}
	callbacks := a.dueCallbacks(b, first)
	a.emitBatch(job.BatchEnded, b, batchEndDetail(b))
	for _, c := range callbacks {
		a.createCallback(b, c)
	}
	return a.countInParentBatch(b, first)
}

// dueCallbacks returns the callbacks that the end of a batch makes, and notes in it which jobs they
// will be: the next ones.
func (a *entryApplier) dueCallbacks(b *job.Batch, first bool) (list []*job.Template) {
	well := b.State == job.BatchSucceeded
	for _, x := range [...]struct {
		now  bool
		what *job.Template
		id   *job.ID
	}{
		{well, b.OnSuccess, &b.Callbacks.Success},
		{first && !well, b.OnFailure, &b.Callbacks.Failure},
		{first, b.OnComplete, &b.Callbacks.Complete},
	} {
		if x.now && x.what != nil {
			list = append(list, x.what)
			*x.id = a.lastID + job.ID(len(list))
		}
	}
	return list
}

// createCallback makes a callback of a batch. It is a job of the batch's parent: that waits for
// what the callback does, and the callback may add to it.
func (a *entryApplier) createCallback(b *job.Batch, c *job.Template) {
	j := a.newJobFromTemplate(b.Namespace, c)
	j.CallbackOf, j.MutableSpec().Batch = b.ID, b.Parent
	a.updateCounters(nil, j)
	if j.Batch != 0 {
		a.countJobInBatch(nil, j)
	}
	a.tables.Jobs.Insert(j.ID, j)
	a.emitJob(job.JobSubmitted, j)
}

// countInParentBatch counts the end of a batch in its parent, which may have been deleted after its
// own.
func (a *entryApplier) countInParentBatch(b *job.Batch, first bool) error {
	if b.Parent == 0 {
		return nil
	}
	p, err := a.editBatch(b.Parent)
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
	a.scheduleBatchCheck(p)
	return nil
}

// batchEndDetail says how a batch has ended, its state first.
func batchEndDetail(b *job.Batch) string {
	text := b.State.String()
	switch {
	case b.State == job.BatchCancelled && b.CancelReason != "":
		text += ": " + b.CancelReason
	case b.State == job.BatchFailed:
		text += fmt.Sprintf(": %d of %d jobs did not complete", b.Jobs.Total()-b.Jobs[job.Completed], b.Jobs.Total())
		if b.Batches.Failed > 0 {
			text += fmt.Sprintf(", and %d of its batches failed", b.Batches.Failed)
		}
	}
	return text
}
