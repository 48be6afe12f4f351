package command

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// ErrDiskFull is returned for a command that is not allowed while the disk is full. With errors.Is
// it matches every error that has the code "disk_low".
var ErrDiskFull = job.Errorf(job.Overloaded, "disk_low",
	"the cluster's disks are almost full; the cluster accepts only deletions and single cancellations, and a cancellation reason is limited to %d bytes", job.MaxShortReasonBytes).
	WithHint("delete artifacts, finished jobs and runs, shorten retention or add disk space; `orrery cluster status` shows the affected nodes")

// Limits that apply while the disk is full.
const (
	maxResultBytesOnFullDisk   = 1 << 10  // size of a result or failure
	maxRunStopBytesOnFullDisk  = 16 << 10 // estimated size of a transition that stops a run
	maxCancelledJobsOnFullDisk = 100      // number of jobs that a transition may cancel when it stops a run
)

// Origin describes where a command came from. AllowedOnFullDisk uses it to decide whether to accept
// the command.
type Origin struct {
	// FromLeaderService is true if a leader service generated the command, and false if a client sent it.
	FromLeaderService bool
	// BulkAction applies to an AdvanceOperation command. It is the action that the command's bulk
	// operation performs.
	BulkAction job.BulkAction
}

// AllowedOnFullDisk reports whether c may be written to the log while the disk is full.
func AllowedOnFullDisk(c Command, from Origin) bool {
	rule := c.Kind().info().fullDiskRule
	return rule != nil && rule(c, from)
}

// MayFreeDiskSpace reports whether c is a configuration change that may help to free disk space
// later. Such a command does one of the following:
//   - It changes the cluster settings or a retention policy.
//   - It starts a bulk deletion.
//   - It changes an identity or creates a token, which an operator may need in order to delete data.
//   - It replaces a workflow with a version that has no triggers.
//   - It sets an alert, a channel or a secret, which may be needed to tell an operator about the disk.
//
// These commands are allowed while the disk is full. A client could send any number of them, so the
// leader limits their total size.
func MayFreeDiskSpace(c Command) bool {
	switch c := c.(type) {
	case *SetSettings, *SetRetention, *SetIdentity, *CreateToken, *SetAlert, *SetChannel, *SetSecret:
		return true
	case *SetJobType:
		return c.Spec.Retention != nil
	case *SetWorkflow:
		return c.Precondition.MustExist && !c.HasTriggers
	case *StartOperation:
		return c.Action == job.BulkDelete
	}
	return false
}

// fullDiskRule reports whether a command is allowed while the disk is full.
type fullDiskRule func(Command, Origin) bool

func allowNever(Command, Origin) bool { return false }

func allowAlways(Command, Origin) bool { return true }

// allowSmallResult accepts a FinishAttempt command with a small result or error, so that running jobs can
// finish while the disk is full. No new jobs are dispatched during that time, so the number of such
// commands is bounded.
func allowSmallResult(c Command, _ Origin) bool {
	f, ok := c.(*FinishAttempt)
	if !ok {
		return false
	}
	size := len(f.Result) + len(f.ResultBytes)
	if f.Error != nil {
		size += f.Error.Msgsize()
	}
	return size <= maxResultBytesOnFullDisk
}

// allowClientCancel lets an operator cancel a single job, batch or workflow run, so that the
// operator can then delete it. Cancellations from leader services are rejected, because those
// services can generate any number of them.
func allowClientCancel(c Command, from Origin) bool {
	var size int
	switch c := c.(type) {
	case *Cancel:
		size = len(c.Reason)
	case *CancelBatch:
		size = len(c.Reason)
	case *SendRunMessage:
		if c.Message.Kind != model.RunCancel {
			return false
		}
		size = len(c.Message.Text) + len(c.Message.Payload)
	}
	return !from.FromLeaderService && size <= job.MaxShortReasonBytes
}

func allowCleanupConfig(c Command, _ Origin) bool { return MayFreeDiskSpace(c) }

func allowBulkDelete(_ Command, from Origin) bool { return from.BulkAction == job.BulkDelete }

// allowSmallRunStop accepts a small transition, so that a cancelled workflow run can finish and
// then be deleted. The transition must not start any job or child run. It must not emit events or
// send messages to child runs either.
func allowSmallRunStop(c Command, _ Origin) bool {
	a, ok := c.(*AdvanceRun)
	return ok && len(a.JobsToSubmit)+len(a.RunsToStart)+len(a.Events)+len(a.MessagesToRuns) == 0 && len(a.JobsToCancel) <= maxCancelledJobsOnFullDisk && a.Msgsize() <= maxRunStopBytesOnFullDisk
}

// allowLeaderCursorUpdate accepts commands in which a leader service records its progress, such as
// its position in the event feed. They overwrite an existing value and need no additional space. A
// AdvanceTriggerCursor command that also reports trigger errors is rejected.
func allowLeaderCursorUpdate(c Command, from Origin) bool {
	seen, ok := c.(*AdvanceTriggerCursor)
	return from.FromLeaderService && (!ok || len(seen.Errors) == 0)
}
