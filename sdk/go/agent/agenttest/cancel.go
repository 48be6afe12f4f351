package agenttest

import (
	"cmp"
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
	for _, name := range names {
		c.endStep(j.step(name), wire.CompletedStep{Error: &wire.Failure{Kind: job.JobCancelledKind, Message: j.cancelReason}})
	}
}

func (j *simJob) hasReceivedCancellation() bool {
	return slices.ContainsFunc(j.history, func(o wire.CompletedStep) bool {
		return o.Error != nil && o.Error.Kind == job.JobCancelledKind && o.Child == 0
	})
}
