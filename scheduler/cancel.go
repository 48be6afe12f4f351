package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// handleCancelRequest acts on the request to end an active job: the agent is asked to
// stop it. While it has no connection its lease runs, or it comes again.
func (t *leaderTerm) handleCancelRequest(id job.ID, fence job.Fence, reason string, now time.Duration, fx *deferredEffects) {
	att := t.attempts.byJobID[id]
	if att == nil || att.fence != fence {
		return
	}
	att.cancelRequested, att.cancelReason = true, reason
	switch {
	case att.phase.finishingOrFinished(): // the flag still matters if the result is withheld
	case att.diskFullRejections.resultRejected:
		t.cancelAndDiscardResult(att, fx)
	case att.phase == phaseUnsent:
		t.revokeAttempt(att, "the job was cancelled before it could be sent", fx)
	case att.agent.connected && att.agent.welcomeSent:
		t.sendCancel(att, now, fx)
	}
}

// sendCancel tells the agent to stop an attempt, and by when it must have ended.
func (t *leaderTerm) sendCancel(att *attempt, now time.Duration, fx *deferredEffects) {
	if att.phase.finishingOrFinished() || att.overdueReason != "" {
		return
	}
	grace := t.settings.CancelGrace
	att.cancelGraceDeadline = now + grace.Duration() + t.settings.LeaseMargin().Duration()
	t.attempts.armDeadlineTimer(att)
	fx.sendToAgent(att.agent, wire.Message{Cancel: &wire.Cancel{
		Job: att.jobID, Fence: att.fence, Reason: att.cancelReason, GraceMillis: int64(grace),
	}})
}

// dropOverdueAttempt tells the agent to drop an attempt that it did not end in time. That the
// agent is connected doesn't prove that it hears: it may be stopped, and what it has
// started may go on. So the attempt ends only when the agent no longer lists it, or
// with its lease; until then nobody else may have the job.
func (t *leaderTerm) dropOverdueAttempt(att *attempt, reason string, fx *deferredEffects) {
	att.overdueReason = reason
	att.ackDeadline, att.timeoutAt, att.cancelGraceDeadline = 0, 0, 0
	t.sendDropOrder(att, reason, fx)
}

// finishIfOverdue has the end of an attempt recorded that was taken back and that its agent
// certainly no longer executes. It returns false for any other.
func (t *leaderTerm) finishIfOverdue(att *attempt, fx *deferredEffects) bool {
	switch {
	case att.overdueReason == "":
		return false
	case att.cancelRequested:
		t.proposeFinish(att, &command.Finish{
			Job: att.jobID, Fence: att.fence, Outcome: job.OutcomeCancelled, NextState: job.Cancelled,
			Error: &job.Failure{Kind: "cancelled", Message: att.overdueReason},
		}, fx, nil)
	default:
		t.proposeFinish(att, t.outcomePolicy.finishAfterFailure(att, job.OutcomeTimedOut, &job.Failure{Kind: "timeout", Message: att.overdueReason}, 0), fx, nil)
	}
	return true
}
