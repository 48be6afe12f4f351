package agenttest

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// cancel cancels a job, and lets it clean up if its handler has asked for that.
func (c *cluster) cancel(j *simJob, reason string) {
	d := &j.dispatch
	if j.result != nil || j.cancelReason != "" {
		return
	}
	j.cancelReason = cmp.Or(reason, agent.ErrCancelled.Error())
	switch {
	case d.CleanupMillis > 0:
		d.CancelRequested = true
		c.outbox = append(c.outbox, wire.Message{StepAck: &wire.StepAck{
			Job:             d.Job,
			Fence:           d.Fence,
			CancelRequested: true,
		}})
		j.cleanupDeadline = c.now + millis(d.CleanupMillis)
		if j.isShielded && slices.Contains(c.suspended, j) {
			c.resume(j)
		}
	case j.isRunning && j == c.root:
		c.outbox = append(c.outbox, wire.Message{Cancel: &wire.Cancel{Job: d.Job, Fence: d.Fence, Reason: reason}})
	default:
		c.finish(j, failedResult("cancelled", "cancelled", j.cancelReason))
	}
}

func (j *simJob) isCleaningUp() bool { return j.result == nil && j.dispatch.CancelRequested }

func (c *cluster) deliverCancellation(j *simJob, names []string) {
	j.cleanupDeadline = c.now + millis(j.dispatch.CleanupMillis)
	for _, name := range names {
		c.endStep(j.step(name), wire.CompletedStep{Error: &wire.Failure{Kind: job.JobCancelledKind, Message: j.cancelReason}})
	}
}

func (j *simJob) hasReceivedCancellation() bool {
	return slices.ContainsFunc(j.history, isCancellation)
}

func isCancellation(o wire.CompletedStep) bool {
	return o.Error != nil && o.Error.Kind == job.JobCancelledKind && o.Child == 0
}

// incompleteCleanup returns the job's failure if its cleanup has failed or may have received the cancellation, or nil.
func (j *simJob) incompleteCleanup(r *wire.Result) *wire.Failure {
	hasContinued := j.continuation != nil && r.Outcome != "failed"
	if r.Outcome != "completed" && !hasContinued && !j.isCausedByCancellation(r.Error) && !j.wasCompensating(r.Error) {
		return nil
	}
	name := j.possibleCleanup()
	if r.Shielded || name == "" {
		return j.failedCleanup()
	}
	return &wire.Failure{
		Kind:      "cleanup_skipped",
		Step:      name,
		Permanent: true,
		Message:   fmt.Sprintf("the cancellation stopped step %q, which may be part of the cleanup; pass agent.Shield(ctx) to all cleanup steps", name),
	}
}

// failedCleanup returns the error of the last function or child step that failed after the cancellation, or nil.
func (j *simJob) failedCleanup() *wire.Failure {
	first := slices.IndexFunc(j.history, isCancellation)
	if first < 0 {
		return nil
	}
	for _, o := range slices.Backward(j.history[first:]) {
		if o.Error != nil && o.Kind != job.StepSleep && o.Kind != job.StepSignal && !isCancellation(o) {
			failure := *o.Error
			failure.Step = o.Name
			failure.Permanent = true
			return &failure
		}
	}
	return nil
}

// wasCompensating reports whether f blames a step that failed before the cancellation arrived.
func (j *simJob) wasCompensating(f *wire.Failure) bool {
	first := slices.IndexFunc(j.history, isCancellation)
	if f == nil || first < 0 {
		return false
	}
	return slices.ContainsFunc(j.history[:first], func(o wire.CompletedStep) bool { return o.Name == f.Step && o.Error != nil })
}

// possibleCleanup returns the name of a cancelled step that may have been cleaning up, or "".
func (j *simJob) possibleCleanup() (name string) {
	first := slices.IndexFunc(j.history, isCancellation)
	if first < 0 || first == 0 && j.dispatch.Epoch == 0 {
		return ""
	}
	followsFailure := first > 0 && j.history[first-1].Error != nil
	for _, o := range slices.Backward(j.history[first:]) {
		switch {
		case !isCancellation(o):
		case o.Kind == job.StepFunction:
			return o.Name
		case followsFailure && (o.Kind == job.StepInvoke || o.Kind == job.StepMap):
			name = o.Name
		}
	}
	return name
}

func (j *simJob) isCausedByCancellation(f *wire.Failure) bool {
	if f == nil || f.Kind == job.DivergedKind {
		return false
	}
	return slices.ContainsFunc(j.history, func(o wire.CompletedStep) bool { return o.Name == f.Step && isCancellation(o) })
}
