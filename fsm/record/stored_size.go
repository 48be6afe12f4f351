package record

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// These functions define the sizes that count toward the stored_bytes quota. They return zero for
// nil. The totals are stored, so changing the size of an existing row makes them wrong.

// Allowances for fixed-size fields and index entries.
const (
	storedRowOverhead  = 200
	storedStepOverhead = 50
)

// Add adds bytes, which may be negative, to the usage. If live is set, they count as LiveBytes too.
func (r *StoredBytesRow) Add(bytes int64, live bool) {
	r.Bytes += bytes
	if live {
		r.LiveBytes += bytes
	}
}

// StoredJobSize returns the size of a job with its steps, the records of its children and its inline logs, but without log chunks.
func StoredJobSize(j *model.Job) int64 {
	if j == nil {
		return 0
	}
	size := storedRowOverhead + model.SpecSize(j.Spec) + model.JobHistorySize(j) + len(j.InlineLogs)
	if j.Ledger != nil {
		size += j.Ledger.RowBytes
	}
	if j.Checkpoint != nil {
		size += len(j.Checkpoint.Data)
	}
	return int64(size)
}

// StoredChildSize returns the size of a parent's record of a child.
func StoredChildSize(step string, child *job.Child) int {
	if child == nil {
		return 0
	}
	size := 2*storedStepOverhead + len(step) + len(child.Type) + len(child.Workflow) + len(child.Result)
	if child.Error != nil {
		size += len(child.Error.Kind) + len(child.Error.Message)
	}
	return size
}

// StoredLogSize returns the size of the lines that an attempt's log keeps.
func StoredLogSize(h *LogManifest) int64 {
	if h == nil {
		return 0
	}
	return h.HeadBytes + h.TailBytes
}

// StoredBatchSize returns the size of a batch without its jobs. It covers only fields that never change.
func StoredBatchSize(batch *model.Batch) int64 {
	if batch == nil {
		return 0
	}
	size := storedRowOverhead + len(batch.Description) + model.SpecSize(&model.Spec{Tags: batch.Tags, Metadata: batch.Metadata})
	for _, callback := range []*model.Template{batch.OnSuccess, batch.OnFailure, batch.OnComplete} {
		if callback != nil {
			size += model.SpecSize(&callback.Spec)
		}
	}
	return int64(size)
}

// StoredRunSize returns the size of a run and its items. It omits the inbox, which the next
// transitions empty.
func StoredRunSize(run *model.Run) int64 {
	if run == nil {
		return 0
	}
	size := storedRowOverhead + len(run.Input) + len(run.Event) + len(run.Output) + model.BufferedSignalBytes(&run.RunStatus) +
		len(run.IdempotencyKey) + len(run.Reason) + len(run.StopReason) + model.RunErrorSize(run.Error)
	for _, tag := range run.Tags {
		size += len(tag)
	}
	for i := range run.Steps {
		size += storedStepOverhead + len(run.Steps[i].ID) + model.RunStepSize(&run.Steps[i])
	}
	return int64(size) + run.ItemBytes
}

// StoredItemSize returns what an item row adds to its run's ItemBytes. That is zero for the spilled
// payload of an inbox message.
func StoredItemSize(item *model.RunItem) int64 {
	if item == nil || item.StepRef == model.SpilledPayloadItemRef(item.Run, item.Item) {
		return 0
	}
	return int64(storedStepOverhead + len(item.Step) + len(item.Output) + model.RunErrorSize(item.Error))
}
