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
	n := storedRowOverhead + model.SpecSize(j.Spec) + model.JobHistorySize(j) + len(j.InlineLogs)
	if j.Ledger != nil {
		n += j.Ledger.RowBytes
	}
	if j.Checkpoint != nil {
		n += len(j.Checkpoint.Data)
	}
	return int64(n)
}

// StoredChildSize returns the size of a parent's record of a child.
func StoredChildSize(step string, c *job.Child) int {
	if c == nil {
		return 0
	}
	n := 2*storedStepOverhead + len(step) + len(c.Type) + len(c.Workflow) + len(c.Result)
	if c.Error != nil {
		n += len(c.Error.Kind) + len(c.Error.Message)
	}
	return n
}

// StoredLogSize returns the size of the lines that an attempt's log keeps.
func StoredLogSize(h *LogManifest) int64 {
	if h == nil {
		return 0
	}
	return h.HeadBytes + h.TailBytes
}

// StoredBatchSize returns the size of a batch without its jobs. It covers only fields that never change.
func StoredBatchSize(b *model.Batch) int64 {
	if b == nil {
		return 0
	}
	n := storedRowOverhead + len(b.Description) + model.SpecSize(&model.Spec{Tags: b.Tags, Metadata: b.Metadata})
	for _, t := range []*model.Template{b.OnSuccess, b.OnFailure, b.OnComplete} {
		if t != nil {
			n += model.SpecSize(&t.Spec)
		}
	}
	return int64(n)
}

// StoredRunSize returns the size of a run and its items. It omits the inbox, which the next
// transitions empty.
func StoredRunSize(r *model.Run) int64 {
	if r == nil {
		return 0
	}
	n := storedRowOverhead + len(r.Input) + len(r.Output) + model.BufferedSignalBytes(&r.RunStatus) +
		len(r.IdempotencyKey) + len(r.Reason) + len(r.StopReason) + model.RunErrorSize(r.Error)
	for _, tag := range r.Tags {
		n += len(tag)
	}
	for i := range r.Steps {
		n += storedStepOverhead + len(r.Steps[i].ID) + model.RunStepSize(&r.Steps[i])
	}
	return int64(n) + r.ItemBytes
}

// StoredItemSize returns what an item row adds to its run's ItemBytes. That is zero for the spilled
// payload of an inbox message.
func StoredItemSize(i *model.RunItem) int64 {
	if i == nil || i.StepRef == model.SpilledPayloadItemRef(i.Run, i.Item) {
		return 0
	}
	return int64(storedStepOverhead + len(i.Step) + len(i.Output) + model.RunErrorSize(i.Error))
}
