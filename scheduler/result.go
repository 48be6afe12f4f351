package scheduler

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// Maximum stored sizes of the fields of a failure, in bytes.
const (
	maxFailureKindBytes    = 100
	maxFailureMessageBytes = 8 << 10
	maxFailureStackBytes   = 64 << 10
)

// duplicateResult is a result that an agent sent for an attempt that is no longer running. The
// attempt is finishing, finished or unknown. The struct also records the session that sent the
// result.
type duplicateResult struct {
	senderEnvelope wire.Envelope
	jobID          job.ID
	fence          job.Fence
	outcome        job.Outcome
}

// handleResult determines a job's next state from an agent's result and proposes the outcome. The
// agent receives an acknowledgment once the outcome is committed.
func (t *leaderTerm) handleResult(env wire.Envelope, res *wire.Result, now time.Duration, fx *deferredEffects) {
	from := wire.Envelope{Session: env.Session, Node: env.Node, Agent: env.Agent}
	a := t.agents.byKey[model.Key(env.Agent)]
	var att *attempt
	if a != nil {
		att = t.attempts.findOwnedByAgent(a, res.Job, res.Fence)
	}

	// The result leaves the backlog. If it is proposed, proposeFinish adds it again.
	defer t.resultBacklogBytes.Add(-wireResultBytes(res))

	duplicate := duplicateResult{senderEnvelope: from, jobID: res.Job, fence: res.Fence, outcome: res.ParsedOutcome()}
	switch {
	case att == nil: // an acknowledgment was lost, or the attempt has ended without this result
		t.ackResultFromStoredJob(duplicate, fx)
		return
	case att.phase.finishingOrFinished(): // the response depends on the outcome that is being committed
		att.duplicateResults = append(att.duplicateResults, duplicate)
		return
	case t.followsDroppedOutput(res.Job, now):
		t.reportProposer.noteDroppedResult(att, from)
		return
	case t.reportProposer.requestMissingLogLines(att, from, res, fx):
		return // the agent will send the missing log lines and then resend the result
	}

	a.returnedAttempts++
	// Only agents that report run times prefetch. For others, the run time is measured from the dispatch.
	if att.dispatchSentAt > 0 && !att.slotFreed && res.RunMicros > 0 {
		t.credits.observeResult(att, now)
	}
	t.credits.recordDeliverySuccess(a)

	// Progress goes first, because the state machine rejects it once the attempt has ended.
	if att.pendingProgress != nil {
		t.proposePendingProgress(att, now, fx)
	}
	t.proposeFinish(att, t.finishFromResult(att, res), fx, func(accepted bool, reason string, fx *deferredEffects) {
		if !accepted {
			t.scheduler.metrics.rejectedResults.Inc()
		}
		fx.sendToSession(from, wire.Message{ResultAck: &wire.ResultAck{
			Job:      res.Job,
			Fence:    res.Fence,
			Accepted: accepted,
			Reason:   reason,
		}})
	})
}

// finishFromResult returns the command that records an agent's result.
func (t *leaderTerm) finishFromResult(att *attempt, res *wire.Result) *command.FinishAttempt {
	e := endingOf(res)
	att.outcomeUnknown = res.Unknown != nil

	// If the attempt began before a restore, the restore may have discarded its children. The handler must
	// run again to recreate them, so snooze the job. A suspended job runs again anyway.
	if res.HasChildren && !res.IsSuspension() && t.reportProposer.predatesRestore(res.Fence) {
		e = ending{
			outcome: job.OutcomeSnoozed,
			failure: &job.Failure{Kind: "snoozed", Message: "a restore may have discarded the attempt's children"},
		}
	}

	fin := t.outcomePolicy.decide(att, e)
	if fin.Outcome == job.OutcomeCompleted {
		fin.HandlerResult = res.HandlerResult
	}
	fin.Warning = res.Warning
	fin.Shielded = res.Shielded
	fin.Unhandled = max(res.Unhandled, 0)
	fin.LastLogLineSeq = res.LastLogSeq
	fin.OutputBytes = res.TotalOutputBytes
	fin.RunMicros = res.RunMicros
	if res.Unknown != nil {
		holdAsReported(fin, res.Unknown, t.scheduler.machine.Now())
	}
	return fin
}

// failureFromWire converts an agent's failure report and truncates its fields. It also returns the
// retry delay that the handler requested.
func failureFromWire(f *wire.Failure) (*job.Failure, job.Duration) {
	if f == nil {
		return nil, 0
	}
	failure := f.Public()
	failure.Kind = cmp.Or(textutil.ValidUTF8Prefix(f.Kind, maxFailureKindBytes), "error")
	failure.Message = textutil.ValidUTF8Prefix(f.Message, maxFailureMessageBytes)
	failure.Stack = textutil.ValidUTF8Prefix(f.Stack, maxFailureStackBytes)
	return failure, min(max(0, job.Duration(f.RetryAfterMillis)), job.MaxDuration)
}

// ackResultFromStoredJob acknowledges a result for an attempt that is no longer active. The result
// is accepted if it matches the stored outcome, and rejected otherwise.
func (t *leaderTerm) ackResultFromStoredJob(duplicate duplicateResult, fx *deferredEffects) {
	fx.afterUnlock = append(fx.afterUnlock, func(ctx context.Context) {
		accepted, reason, err := t.resultMatchesStoredJob(ctx, duplicate)
		if err != nil {
			t.log.WarnContext(ctx, "cannot acknowledge result", obs.JobID(duplicate.jobID), obs.Fence(duplicate.fence), obs.Err(err))
			return
		}

		ack := wire.Message{ResultAck: &wire.ResultAck{
			Job:      duplicate.jobID,
			Fence:    duplicate.fence,
			Accepted: accepted,
			Reason:   reason,
		}}
		t.withLockThenRunEffects(ctx, func(fx *deferredEffects) {
			if accepted {
				fx.sendToSession(duplicate.senderEnvelope, ack)
				return
			}
			// Confirm leadership before rejecting the result. If this node has been replaced
			// without knowing it, the result may belong to an attempt that the new leader
			// dispatched, and would then be valid.
			t.leaderConfirmQueue.afterConfirmation(func(_ time.Duration, fx *deferredEffects) {
				t.scheduler.metrics.rejectedResults.Inc()
				fx.sendToSession(duplicate.senderEnvelope, ack)
			})
		})
	})
}

// resultMatchesStoredJob reports whether the job has recorded an earlier copy of a result, or else the reason for
// rejecting it. After an error, the agent must receive no response, so that it sends the result again.
func (t *leaderTerm) resultMatchesStoredJob(ctx context.Context, duplicate duplicateResult) (accepted bool, reason string, err error) {
	// After a restore from another cluster's backup, the same ID and token may identify a different attempt.
	if t.attempts.predatesForeignRestore(duplicate.fence) {
		return false, job.ErrStaleFence.Message, nil
	}

	row, err := t.scheduler.machine.Job(ctx, duplicate.jobID)
	switch {
	case errors.Is(err, job.ErrJobNotFound):
		return false, job.ErrJobNotFound.Message, nil
	case err != nil:
		return false, "", err
	}

	i := row.AttemptIndex(duplicate.fence)
	if i < 0 || model.KeyOf(row.Namespace, row.Attempts[i].Agent) != model.Key(duplicate.senderEnvelope.Agent) {
		return false, job.ErrStaleFence.Message, nil
	}

	stored := row.Attempts[i].Outcome
	isOpen := stored == 0
	switch {
	case isOpen && row.HeldOutcome != nil: // the outcome is committed, and takes effect when the hold ends
		return true, "", nil
	case isOpen:
		return false, "", errors.New("the attempt has not finished")
	case mayBeStoredAs(duplicate.outcome, stored):
		return true, "", nil
	default:
		return false, fmt.Sprintf("%s: the attempt already has the outcome %s", job.ErrStaleFence.Message, stored), nil
	}
}

// mayBeStoredAs reports whether outcomePolicy.decide can turn the reported outcome into the stored one.
func mayBeStoredAs(reported, stored job.Outcome) bool {
	switch {
	case reported == stored:
		return true
	case reported == job.OutcomeCompleted: // no policy overrides a success
		return false
	case stored == job.OutcomeCancelled: // a cancellation request overrides everything else
		return true
	case stored == job.OutcomeSnoozed: // an error rule or an open circuit postponed a failure
		return true
	case stored == job.OutcomeFailed: // no client requested the cancellation, or the job could not be postponed
		return reported == job.OutcomeCancelled || reported.Postpones()
	default:
		return false
	}
}
