package agenttest

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// cancel cancels the root, and lets it clean up if its handler has asked for that.
func (c *cluster) cancel(reason string) {
	j := c.root
	d := &j.dispatch
	if j.result != nil || j.cancelReason != "" {
		return
	}
	j.cancelReason = cmp.Or(reason, agent.ErrCancelled.Error())
	switch {
	case d.CleanupMillis > 0:
		d.CancelRequested = true
		c.outbox = append(c.outbox, wire.Message{StepAck: &wire.StepAck{Job: d.Job, Fence: d.Fence, CancelRequested: true}})
		c.cancelAt = c.now + millis(d.CleanupMillis)
		if j.isShielded && slices.Contains(c.suspended, j) {
			c.resume(j)
		}
	case j.isRunning:
		c.outbox = append(c.outbox, wire.Message{Cancel: &wire.Cancel{Job: d.Job, Fence: d.Fence, Reason: reason}})
	default:
		c.finish(j, failedResult("cancelled", "cancelled", j.cancelReason))
	}
}

// cancelOnSchedule is called at cancelAt.
func (c *cluster) cancelOnSchedule() {
	c.cancelAt = 0
	if c.root.dispatch.CancelRequested {
		c.finish(c.root, failedResult("cancelled", job.CleanupTimeoutKind, "the handler did not clean up in time"))
		return
	}
	c.cancel("")
}

func (c *cluster) deliverCancellation(j *simJob, names []string) {
	c.cancelAt = c.now + millis(j.dispatch.CleanupMillis)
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

// skippedCleanup returns the job's failure if the cleanup itself may have received the cancellation, or nil.
func (j *simJob) skippedCleanup(r *wire.Result) *wire.Failure {
	first := slices.IndexFunc(j.history, isCancellation)
	if first < 0 || !j.isCausedByCancellation(r.Error) {
		return nil
	}
	cancelled := j.history[first]
	hasWorked := first > 0 || j.dispatch.Epoch > 0
	hasCleanedUp := !isCancellation(j.history[len(j.history)-1])
	if !hasWorked || hasCleanedUp || cancelled.Kind != job.StepFunction {
		return nil
	}
	return &wire.Failure{
		Kind: "cleanup_skipped", Step: cancelled.Name, Permanent: true,
		Message: fmt.Sprintf("step %q received the cancellation and did not run, and no cleanup followed; if that step is itself the cleanup, use agent.Shield", cancelled.Name),
	}
}

func (j *simJob) isCausedByCancellation(f *wire.Failure) bool {
	if f == nil || f.Kind == job.DivergedKind {
		return false
	}
	return slices.ContainsFunc(j.history, func(o wire.CompletedStep) bool { return o.Name == f.Step && isCancellation(o) })
}
