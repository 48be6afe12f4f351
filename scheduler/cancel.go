package scheduler

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
)

// cancelRequested acts on the request to end an active job: the agent is asked to
// stop it. While it has no connection its lease runs, or it comes again.
func (t *term) cancelRequested(id job.ID, fence job.Fence, reason string, now time.Duration, fx *effects) {
	att := t.attempts[id]
	if att == nil || att.fence != fence {
		return
	}
	att.cancelled, att.cancelReason = true, reason
	switch {
	case att.phase.over(): // the flag still matters if the result is withheld
	case att.withheld.result:
		t.discardResult(att, fx)
	case att.phase == unsent:
		t.revoke(att, "the job was cancelled before it could be sent", fx)
	case att.agent.connected && att.agent.welcomed:
		t.askToStop(att, now, fx)
	}
}

// askToStop tells the agent to stop an attempt, and by when it must have ended.
func (t *term) askToStop(att *attempt, now time.Duration, fx *effects) {
	if att.phase.over() || att.overdue != "" {
		return
	}
	grace := t.settings.CancelGrace
	att.stopBy = now + grace.Duration() + t.settings.LeaseMargin().Duration()
	t.arm(att)
	fx.send(att.agent, wire.Message{Cancel: &wire.Cancel{
		Job: att.id, Fence: att.fence, Reason: att.cancelReason, Grace: int64(grace),
	}})
}

// takeBack tells the agent to drop an attempt that it did not end in time. That the
// agent is connected doesn't prove that it hears: it may be stopped, and what it has
// started may go on. So the attempt ends only when the agent no longer lists it, or
// with its lease; until then nobody else may have the job.
func (t *term) takeBack(att *attempt, why string, fx *effects) {
	att.overdue = why
	att.ackBy, att.timeoutAt, att.stopBy = 0, 0, 0
	t.dropFrom(att, why, fx)
}

// endOverdue has the end of an attempt recorded that was taken back and that its agent
// certainly no longer executes. It returns false for any other.
func (t *term) endOverdue(att *attempt, fx *effects) bool {
	switch {
	case att.overdue == "":
		return false
	case att.cancelled:
		t.finish(att, &command.Finish{
			Job: att.id, Fence: att.fence, Outcome: job.OutcomeCancelled, Next: job.Cancelled,
			Error: &job.Failure{Kind: "cancelled", Message: att.overdue},
		}, fx, nil)
	default:
		t.finish(att, t.afterFailure(att, job.OutcomeTimedOut, &job.Failure{Kind: "timeout", Message: att.overdue}, 0), fx, nil)
	}
	return true
}
