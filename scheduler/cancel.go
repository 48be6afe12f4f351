package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// handleCancelEvent handles the cancellation of an active job. There are two kinds of event:
//   - An event that names an attempt by its fence asks that attempt to stop.
//   - An event without a fence is for a job whose handler cleans up after itself. The attempt keeps
//     running, and the agent is only told that the job has been cancelled.
func (t *leaderTerm) handleCancelEvent(e *model.Event, now time.Duration, fx *deferredEffects) {
	att := t.attempts.byJobID[e.Job]
	if e.Fence == 0 {
		t.dueJobProcessor.expiryAlarm.wakeNoLaterThan(e.Time)
		if att != nil && att.phase.mayHaveReachedAgent() {
			fx.sendToAgent(att.agent, wire.Message{StepAck: &wire.StepAck{
				Job:             e.Job,
				Fence:           att.fence,
				CancelRequested: true,
			}})
		}
		return
	}
	if att == nil {
		return
	}

	reason := e.Detail
	if e.Row != nil {
		reason = e.Row.CancelReason
	}
	t.handleCancelRequest(att, reason, now, fx)
}

// handleCancelRequest asks the agent to stop a job that was cancelled. If the agent is
// disconnected, the request is sent when the agent reconnects. If the agent's lease expires first,
// the request is never sent.
func (t *leaderTerm) handleCancelRequest(att *attempt, reason string, now time.Duration, fx *deferredEffects) {
	att.cancelRequested = true
	att.cancelReason = reason

	switch {
	case att.phase.finishingOrFinished():
		// The attempt is already ending. If its result cannot be stored, cancelRequested takes effect later.
	case att.diskFullRejections.resultRejected:
		t.cancelAndDiscardResult(att, fx)
	case att.phase == phaseUnsent:
		t.revokeAttempt(att, "the job was cancelled before it was sent to the agent", fx)
	case att.agent.session == sessionWelcomed:
		t.sendCancel(att, now, fx)
	}
}

// sendCancel asks the agent to stop an attempt within the grace period.
func (t *leaderTerm) sendCancel(att *attempt, now time.Duration, fx *deferredEffects) {
	if att.phase.finishingOrFinished() || att.overdueReason != "" {
		return
	}

	grace := t.settings.CancelGrace
	att.cancelGraceDeadline = now + grace.Duration() + t.settings.LeaseMargin().Duration()
	t.attempts.armDeadlineTimer(att)
	fx.sendToAgent(att.agent, wire.Message{Cancel: &wire.Cancel{
		Job:         att.jobID,
		Fence:       att.fence,
		Reason:      att.cancelReason,
		GraceMillis: int64(grace),
	}})
}

// dropOverdueAttempt orders the agent to drop an attempt that the agent did not stop in time.
//
// Sending the order does not finish the attempt. Even if the connection is open, the agent may be
// suspended while its child processes keep running. The attempt finishes only when the agent stops
// listing it as assigned, or when the lease expires. Until then, no other agent receives the job.
func (t *leaderTerm) dropOverdueAttempt(att *attempt, reason string, fx *deferredEffects) {
	att.overdueReason = reason
	att.ackDeadline = 0
	att.timeoutAt = 0
	att.cancelGraceDeadline = 0
	t.sendDropOrder(att, reason, fx)
}

// finishIfOverdue finishes an attempt as cancelled or timed out if the attempt is overdue, meaning
// that the agent did not stop it in time. It reports whether the attempt was overdue. Call it only
// when the agent is certain to have stopped running the attempt.
func (t *leaderTerm) finishIfOverdue(att *attempt, fx *deferredEffects) bool {
	switch {
	case att.overdueReason == "":
		return false
	case att.cancelRequested:
		t.finishAsCancelled(att, att.overdueReason, fx)
	default:
		t.finishWithoutResult(att, job.OutcomeTimedOut, &job.Failure{Kind: "timeout", Message: att.overdueReason}, fx)
	}
	return true
}

// finishWithoutResult ends an attempt that may have started, although its agent reported no result.
func (t *leaderTerm) finishWithoutResult(att *attempt, outcome job.Outcome, failure *job.Failure, fx *deferredEffects) {
	fin := t.outcomePolicy.decide(att, ending{outcome: outcome, failure: failure})
	fin.OutputBytes = att.diskFullRejections.outputBytes // lets readers report the output that a full disk has lost
	t.holdIfRemote(att, fin)
	t.proposeFinish(att, fin, fx, nil)
}

// finishAsCancelled ends an attempt whose cancellation was requested, without a result from its agent.
func (t *leaderTerm) finishAsCancelled(att *attempt, reason string, fx *deferredEffects) {
	t.finishWithoutResult(att, job.OutcomeCancelled, &job.Failure{Kind: "cancelled", Message: reason}, fx)
}
