package command

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
)

// ErrDiskFull is returned for a command that is not allowed while the disk is full. With errors.Is
// it matches every error that has the code "disk_low".
var ErrDiskFull = job.Errorf(job.Overloaded, "disk_low",
	"the cluster's disks are almost full; the cluster accepts only deletions and cancellations, and a cancellation reason is limited to %d bytes",
	job.MaxShortReasonBytes).
	WithHint("delete artifacts, finished jobs and runs, shorten retention or add disk space; `orrery cluster status` shows the affected nodes")

// Limits that apply while the disk is full.
const (
	maxResultBytesOnFullDisk     = 1 << 10  // a result or failure, and each row that a transition changes
	maxTransitionBytesOnFullDisk = 16 << 10 // the rest of a transition
)

// AllowedOnFullDisk reports whether c may be written to the log while the disk is full. Such a
// command frees space, ends work so that it can be deleted, or is needed for one of those.
func AllowedOnFullDisk(c Command) bool {
	switch c := c.(type) {
	case *FinishAttempt:
		size := len(c.Result) + len(c.ResultBytes)
		if c.Error != nil {
			size += (*jobcodec.Failure)(c.Error).Msgsize()
		}
		return size <= maxResultBytesOnFullDisk
	case *Cancel:
		return len(c.Reason) <= job.MaxShortReasonBytes
	case *CancelBatch:
		return len(c.Reason) <= job.MaxShortReasonBytes
	case *SendRunMessage:
		return c.Message.Kind == model.RunCancel && len(c.Message.Text)+len(c.Message.Payload) <= job.MaxShortReasonBytes
	case *AdvanceRun: // a cancelled run must be able to finish
		startsNothing := len(c.JobsToSubmit)+len(c.RunsToStart)+len(c.Events) == 0
		rows := len(c.Transition.ChangedSteps) + len(c.Transition.ChangedItems) + len(c.JobsToCancel) + len(c.MessagesToRuns)
		return startsNothing && c.Msgsize() <= maxTransitionBytesOnFullDisk+rows*maxResultBytesOnFullDisk
	case *SetJobType:
		return c.Spec.Retention != nil
	case *SetWorkflow: // removes the triggers
		return c.Precondition.MustExist && !c.HasTriggers
	case *StartOperation:
		return c.Action == job.BulkDelete
	case *AdvanceTriggerCursor:
		return len(c.Errors) == 0
	}
	return c.Kind().info().class == essential
}
