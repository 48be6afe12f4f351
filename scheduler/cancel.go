package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// handleCancelRequest acts on the request to end an active job: the agent is asked to
// stop it. While it has no connection its lease runs, or it comes again.
func (t *term) handleCancelRequest(id job.ID, fence job.Fence, reason string, now time.Duration, fx *effects) {
	att := t.attempts.byID[id]
	if att == nil || att.fence != fence {
		return
	}
	att.cancelled, att.cancelReason = true, reason
	switch {
	case att.phase.finishing(): // the flag still matters if the result is withheld
	case att.withheld.resultRejected:
		t.discardResult(att, fx)
	case att.phase == phaseUnsent:
		t.revoke(att, "the job was cancelled before it could be sent", fx)
	case att.agent.connected && att.agent.welcomed:
		t.sendCancel(att, now, fx)
	}
}

// sendCancel tells the agent to stop an attempt, and by when it must have ended.
func (t *term) sendCancel(att *attempt, now time.Duration, fx *effects) {
	if att.phase.finishing() || att.overdueReason != "" {
		return
	}
	grace := t.settings.CancelGrace
	att.stopBy = now + grace.Duration() + t.settings.LeaseMargin().Duration()
	t.attempts.armTimer(att)
	fx.send(att.agent, wire.Message{Cancel: &wire.Cancel{
		Job: att.id, Fence: att.fence, Reason: att.cancelReason, Grace: int64(grace),
	}})
}

// markOverdue tells the agent to drop an attempt that it did not end in time. That the
// agent is connected doesn't prove that it hears: it may be stopped, and what it has
// started may go on. So the attempt ends only when the agent no longer lists it, or
// with its lease; until then nobody else may have the job.
func (t *term) markOverdue(att *attempt, reason string, fx *effects) {
	att.overdueReason = reason
	att.ackBy, att.timeoutAt, att.stopBy = 0, 0, 0
	t.sendDrop(att, reason, fx)
}

// finishIfOverdue has the end of an attempt recorded that was taken back and that its agent
// certainly no longer executes. It returns false for any other.
func (t *term) finishIfOverdue(att *attempt, fx *effects) bool {
	switch {
	case att.overdueReason == "":
		return false
	case att.cancelled:
		t.proposeFinish(att, &command.Finish{
			Job: att.id, Fence: att.fence, Outcome: job.OutcomeCancelled, NextState: job.Cancelled,
			Error: &job.Failure{Kind: "cancelled", Message: att.overdueReason},
		}, fx, nil)
	default:
		t.proposeFinish(att, t.outcomePolicy.finishAfterFailure(att, job.OutcomeTimedOut, &job.Failure{Kind: "timeout", Message: att.overdueReason}, 0), fx, nil)
	}
	return true
}
