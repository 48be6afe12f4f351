package scheduler

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/internal/textutil"
	"github.com/orrery-io/orrery/internal/wire"
)

// Bounds on what is recorded of a failure, in bytes.
const (
	maxFailureKind    = 100
	maxFailureMessage = 8 << 10
	maxFailureStack   = 64 << 10
)

// duplicateResult is a result that cannot be recorded, or not yet, and the session that
// sent it.
type duplicateResult struct {
	from wire.Envelope
	res  *wire.Result
}

// handleResult takes the end of an attempt from its agent, decides what becomes of the
// job, and has both recorded. The agent is told when they are.
func (t *term) handleResult(env wire.Envelope, res *wire.Result, now time.Duration, fx *effects) {
	from := wire.Envelope{Session: env.Session, Node: env.Node, Agent: env.Agent}
	a := t.agents[job.Key(env.Agent)]
	var att *attempt
	if a != nil {
		att = t.ownedAttempt(a, res.Job, res.Fence)
	}
	defer t.resultBytes.Add(-resultBytes(res)) // finish counts what it proposes
	switch {
	case att == nil:
		t.ackFromStoredJob(duplicateResult{from, withoutValue(res)}, fx)
		return
	case att.phase.finishing():
		att.duplicateResults = append(att.duplicateResults, duplicateResult{from, withoutValue(res)})
		return
	case t.waitForLogLines(att, from, res, fx):
		return // it comes again
	}
	if att.sentAt > 0 && !att.slotFreed {
		t.durations.observe(att.jobType, a.observeDuration(now-att.sentAt, att.inflightAtSend))
	}
	t.noteDeliverySuccess(a)
	if att.pendingProgress != nil {
		t.recordProgress(att, now, fx)
	}
	fin := t.finishFromResult(att, res)
	fin.LogSeq, fin.OutputBytes = res.LogSeq, res.Sent
	t.proposeFinish(att, fin, fx, func(accepted bool, reason string, fx *effects) {
		if !accepted {
			t.s.metrics.refusedResults.Inc()
		}
		fx.sendTo(from, wire.Message{ResultAck: &wire.ResultAck{Job: res.Job, Fence: res.Fence, Accepted: accepted, Reason: reason}})
	})
}

// finishFromResult turns an agent's result into what is recorded.
func (t *term) finishFromResult(att *attempt, res *wire.Result) *command.Finish {
	failure, retryAfter := failureOf(res.Error)
	switch res.Outcome {
	case job.OutcomeCompleted.String():
		return &command.Finish{
			Job: att.id, Fence: att.fence, Outcome: job.OutcomeCompleted, NextState: job.Completed,
			Result: res.Result, ResultBytes: res.ResultBytes,
		}
	case job.OutcomeTimedOut.String():
		if failure == nil {
			failure = &job.Failure{Kind: "timeout", Message: "the attempt took longer than its timeout"}
		}
		return t.finishAfterFailure(att, job.OutcomeTimedOut, failure, retryAfter)
	case job.OutcomeCancelled.String():
		if failure == nil {
			failure = &job.Failure{Kind: "cancelled", Message: "the attempt was cancelled"}
		}
	case job.OutcomeSnoozed.String():
		if res.Wait != nil && !t.atStepLimit(att) {
			return finishSuspended(att, res)
		}
		if res.Wait != nil {
			failure = &job.Failure{Kind: "too_many_steps", Message: fmt.Sprintf("a job has at most %d steps, its waits included", job.MaxSteps), Permanent: true}
			return t.finishAfterFailure(att, job.OutcomeFailed, failure, 0)
		}
		if failure == nil {
			failure = &job.Failure{Kind: "snoozed", Message: "the handler has put the job off"}
		}
		return t.snooze(att, job.OutcomeFailed, failure, job.Duration(res.Snooze))
	case job.OutcomeFailed.String():
		if failure == nil {
			failure = &job.Failure{Kind: "error", Message: "the attempt failed without saying why"}
		}
	default:
		failure = &job.Failure{Kind: "protocol", Message: fmt.Sprintf("the agent reported the outcome %q, which does not exist", textutil.Prefix(res.Outcome, maxFailureKind))}
	}
	// An agent that stopped without having been asked to has failed.
	return t.finishAfterFailure(att, job.OutcomeFailed, failure, retryAfter)
}

// finishAfterFailure decides what follows an attempt that failed or timed out: what the handler
// says, else what the job's type says of such failures, else what the job's policy does.
func (t *term) finishAfterFailure(att *attempt, outcome job.Outcome, failure *job.Failure, retryAfter job.Duration) *command.Finish {
	last := failure.Permanent
	if !last && retryAfter <= 0 && !att.cancelled {
		if p := t.errorPolicyFor(att, failure); p != nil {
			if p.Action == job.ErrorSnooze {
				return t.snooze(att, outcome, failure, t.policyDelay(p, att))
			}
			last, retryAfter = p.Action == job.ErrorFail, t.jittered(p.Delay, att.retry.NoJitter)
		}
	}
	return t.retryOrFail(att, outcome, failure, last, retryAfter)
}

// retryOrFail counts a failure: the next attempt follows, after a delay or after that of the
// job's policy, or the job's end when this was the last one.
func (t *term) retryOrFail(att *attempt, outcome job.Outcome, failure *job.Failure, last bool, retryAfter job.Duration) *command.Finish {
	fin := &command.Finish{Job: att.id, Fence: att.fence, Outcome: outcome, Error: failure}
	if att.cancelled {
		return asCancelled(fin)
	}
	if last || att.failures+1 >= att.maxAttempts {
		fin.NextState = job.Failed
		if outcome == job.OutcomeTimedOut {
			fin.NextState = job.TimedOut
		}
		return fin
	}
	delay := retryAfter
	if delay <= 0 {
		delay = t.jittered(att.retry.Delay(att.failures+1), att.retry.NoJitter)
	}
	fin.NextState = job.Pending
	if delay > 0 {
		fin.NextState, fin.RunAt = job.Scheduled, wallNow().Add(delay)
	}
	return fin
}

// asCancelled turns the end of an attempt into the end of a job that was asked to
// stop.
func asCancelled(fin *command.Finish) *command.Finish {
	c := *fin
	c.NextState, c.RunAt = job.Cancelled, 0
	switch fin.Outcome {
	case job.OutcomeLost, job.OutcomeRevoked:
	default:
		c.Outcome = job.OutcomeCancelled
	}
	return &c
}

// jittered spreads d over ±25 %, so that what failed together does not come again
// together.
func (t *term) jittered(d job.Duration, exact bool) job.Duration {
	if exact || d <= 0 {
		return d
	}
	return max(1, job.Duration(float64(d)*(0.75+0.5*rand.Float64()))) //nolint:gosec // not a secret
}

// failureOf converts and bounds what the agent says of a failure.
func failureOf(f *wire.Failure) (*job.Failure, job.Duration) {
	if f == nil {
		return nil, 0
	}
	kind := textutil.Prefix(f.Kind, maxFailureKind)
	if kind == "" {
		kind = "error"
	}
	return &job.Failure{
		Kind: kind, Message: textutil.Prefix(f.Message, maxFailureMessage), Stack: textutil.Prefix(f.Stack, maxFailureStack),
		ExitCode: f.ExitCode, Permanent: f.Permanent,
	}, min(max(0, job.Duration(f.RetryAfter)), job.MaxDuration)
}

// ackFromStoredJob answers a result of an attempt that has ended, by what is
// recorded: it is accepted when it is just this that was recorded before.
func (t *term) ackFromStoredJob(again duplicateResult, fx *effects) {
	fx.afterUnlock = append(fx.afterUnlock, func(ctx context.Context) {
		accepted, reason, err := t.checkStoredResult(ctx, again)
		if err != nil {
			t.log.WarnContext(ctx, "result not answered", obs.JobID(again.res.Job), obs.Fence(again.res.Fence), obs.Err(err))
			return
		}
		answer := wire.Message{ResultAck: &wire.ResultAck{
			Job: again.res.Job, Fence: again.res.Fence, Accepted: accepted, Reason: reason,
		}}
		t.withLock(ctx, func(fx *effects) {
			if accepted {
				fx.sendTo(again.from, answer)
				return
			}
			// A leader since may know an attempt that this one does not.
			t.whenConfirmed(func(_ time.Duration, fx *effects) {
				t.s.metrics.refusedResults.Inc()
				fx.sendTo(again.from, answer)
			})
		})
	})
}

// errAttemptOpen means that an attempt has not ended, so there is nothing to answer yet.
var errAttemptOpen = errors.New("the attempt has not ended")

func (t *term) checkStoredResult(ctx context.Context, again duplicateResult) (accepted bool, reason string, err error) {
	row, err := t.s.machine.Job(ctx, again.res.Job)
	switch {
	case errors.Is(err, job.ErrJobNotFound):
		return false, job.ErrJobNotFound.Message, nil
	case err != nil:
		return false, "", err
	}
	i := slices.IndexFunc(row.Attempts, func(x job.Attempt) bool { return x.Fence == again.res.Fence })
	if i < 0 || job.KeyOf(row.Namespace, row.Attempts[i].Agent) != job.Key(again.from.Agent) {
		return false, job.ErrStaleFence.Message, nil
	}
	said := again.res.Outcome
	switch was := row.Attempts[i].Outcome; {
	case was == 0:
		return false, "", errAttemptOpen
	case was.String() == said,
		(was == job.OutcomeCancelled || was == job.OutcomeSnoozed) && said != job.OutcomeCompleted.String(),
		was == job.OutcomeFailed && (said == job.OutcomeCancelled.String() || said == job.OutcomeSnoozed.String()):
		return true, "", nil
	default:
		return false, fmt.Sprintf("%s: it is recorded as %s", job.ErrStaleFence.Message, was), nil
	}
}
