package scheduler

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// A job whose payload an agent cannot decode waits for up to about 30 minutes in total.
const (
	maxPayloadSnoozes     = 75
	maxPayloadSnoozeDelay = 30 * job.Second
)

// notStartedKind is the base kind with which an SDK reports that it rejected a payload before calling the
// handler. The kind "bad_payload" does not prove that, because a handler can report any kind.
const notStartedKind = "handler_not_started"

// outcomePolicy decides whether a job completes, is retried, is snoozed or fails when an attempt
// ends. See decide.
type outcomePolicy struct {
	store    outcomeStore
	circuits *circuitBreakers
	// maxSnoozes and maxLost are the current values of the cluster settings max_snoozes and max_lost.
	maxSnoozes, maxLost int64
}

// outcomeStore is the part of the state machine that outcomePolicy reads.
type outcomeStore interface {
	Type(key model.Key) *model.Type
	Now() job.Time
}

// finishAfterFailure returns the FinishAttempt command for an attempt that its agent reported as failed or
// timed out.
func (op *outcomePolicy) finishAfterFailure(
	att *attempt, outcome job.Outcome, failure *job.Failure, retryAfter job.Duration,
) *command.FinishAttempt {
	if op.awaitsDeployment(att, failure) {
		delay := min(job.Duration(att.snoozeCount+1)*job.Second, maxPayloadSnoozeDelay)
		return op.finishAsSnoozed(att, outcome, failure, jittered(delay, att.retryPolicy.NoJitter))
	}
	return op.decideRetry(att, outcome, failure, att.retryPolicy.Allows(failure), retryAfter)
}

// awaitsDeployment reports whether a job should wait for an agent with other code, because this
// agent could not decode its payload. Ordinary retries would run out before a rolling deployment
// finishes. The handler has not run, so waiting is safe even for a job that must run at most once.
func (op *outcomePolicy) awaitsDeployment(att *attempt, failure *job.Failure) bool {
	wasRejected := slices.Contains(failure.BaseKinds, notStartedKind)
	if !wasRejected || failure.Permanent || att.snoozeCount >= maxPayloadSnoozes {
		return false
	}

	hasOwnRule := failure.Matches(att.retryPolicy.Except...) || op.errorPolicyFor(att, failure) != nil
	return !hasOwnRule
}

// finishAfterInterruption is like finishAfterFailure, but for an attempt that was stopped from
// outside its handler. The attempt was cancelled, ignored its timeout, or lost the agent of its remote work.
//
// It applies retry.except but ignores retry.on. Otherwise, if retry.on listed only the handler's
// own errors, a single interruption would fail the job permanently.
func (op *outcomePolicy) finishAfterInterruption(
	att *attempt, outcome job.Outcome, failure *job.Failure, retryAfter job.Duration,
) *command.FinishAttempt {
	filter := job.Retry{Except: att.retryPolicy.Except}
	return op.decideRetry(att, outcome, failure, filter.Allows(failure), retryAfter)
}

// decideRetry returns the FinishAttempt command for an unsuccessful attempt. The first matching rule
// decides the job's next state:
//   - If the job's retry filters exclude the failure, the job fails.
//   - If the handler reported a permanent error or requested a retry delay, that is honored.
//   - If the job type has an error rule for the failure, the rule is applied.
//   - Otherwise the job is retried with its own backoff, if it has attempts left.
//
// While the type's circuit is open, a retryable failure snoozes the job instead of using an attempt, unless
// the job must run at most once. If the failure must count, a circuit or a snooze rule only delays the retry.
func (op *outcomePolicy) decideRetry(
	att *attempt, outcome job.Outcome, failure *job.Failure, passesFilters bool, retryAfter job.Duration,
) *command.FinishAttempt {
	// A job that is being cancelled will not run again, and its failure must not open a circuit.
	if failure.Permanent || !passesFilters || att.cancelRequested {
		return failJob(outcome, failure)
	}

	if rule := op.errorPolicyFor(att, failure); rule != nil && retryAfter <= 0 {
		switch {
		case rule.Action == job.ErrorFail:
			return failJob(outcome, failure)
		case rule.Action == job.ErrorSnooze && !att.failureMustCount():
			delay := cmp.Or(rule.Delay, att.retryPolicy.Delay(att.failureCount+1))
			return op.finishAsSnoozed(att, outcome, failure, jittered(delay, att.retryPolicy.NoJitter))
		}
		retryAfter = jittered(rule.Delay, att.retryPolicy.NoJitter)
	}

	// The loss of an agent is no evidence that the job's type has an outage.
	inOutage := outcome != job.OutcomeLost && op.circuits.recordFailure(att, failure)
	if !inOutage {
		return op.retryOrFail(att, outcome, failure, retryAfter)
	}

	pause := jittered(circuitSnooze, att.retryPolicy.NoJitter)
	if att.maxAttempts > 1 && !att.failureMustCount() {
		return op.finishAsSnoozed(att, outcome, failure, max(retryAfter, pause))
	}
	return op.retryOrFail(att, outcome, failure, max(att.retryDelay(retryAfter), pause))
}

// failureMustCount reports whether the attempt may have done work outside its agent. Such work is
// never repeated beyond max_attempts, because an error does not show how much of it was done.
func (att *attempt) failureMustCount() bool {
	return att.remoteTimeout > 0 || att.outcomeUnknown
}

// retryDelay returns the requested delay, or the job's own backoff if there is none.
func (att *attempt) retryDelay(requested job.Duration) job.Duration {
	if requested > 0 {
		return requested
	}
	return jittered(att.retryPolicy.Delay(att.failureCount+1), att.retryPolicy.NoJitter)
}

// retryOrFail counts the attempt as a failure. If the job has attempts left, it is retried after retryAfter,
// or after its own backoff if retryAfter is zero.
func (op *outcomePolicy) retryOrFail(
	att *attempt, outcome job.Outcome, failure *job.Failure, retryAfter job.Duration,
) *command.FinishAttempt {
	if att.failureCount+1 >= att.maxAttempts {
		return failJob(outcome, failure)
	}

	fin := &command.FinishAttempt{Outcome: outcome, Error: failure, NextState: job.Pending}
	if delay := att.retryDelay(retryAfter); delay > 0 {
		fin.NextState = job.Scheduled
		fin.RunAt = op.store.Now().Add(delay)
	}
	return fin
}

// failJob returns the command that moves a job to the dead-letter queue.
func failJob(outcome job.Outcome, failure *job.Failure) *command.FinishAttempt {
	fin := &command.FinishAttempt{Outcome: outcome, Error: failure, NextState: job.Failed}
	if outcome == job.OutcomeTimedOut {
		fin.NextState = job.TimedOut
	}
	return fin
}

// finishAfterLoss returns the command for an attempt whose agent is gone, or no longer has the attempt.
func (op *outcomePolicy) finishAfterLoss(att *attempt, failure *job.Failure) *command.FinishAttempt {
	// Remote work does not stop with its agent, so it counts toward max_attempts instead of max_lost.
	if att.remoteTimeout > 0 {
		failure.BaseKinds = []string{"unknown_outcome"}
		return op.finishAfterInterruption(att, job.OutcomeLost, failure, 0)
	}

	// max_lost stops a job that crashes its agents. A job that was still queued cannot be the cause.
	awaitedSlot := att.startsAfterReturns > 0 && att.awaitsSlot()
	lostTooOften := !awaitedSlot && int64(att.lostAttemptCount) >= op.maxLost
	runsAtMostOnce := att.maxAttempts == 1
	if runsAtMostOnce && !att.cancelRequested {
		failure.Message += notRepeatedText(att.jobType)
	}

	fin := &command.FinishAttempt{
		Outcome:     job.OutcomeLost,
		Error:       failure,
		NextState:   job.Pending,
		AwaitedSlot: awaitedSlot,
	}
	if runsAtMostOnce || lostTooOften {
		fin.NextState = job.Failed
	}
	return fin
}

// notRepeatedText completes the error of a lost job that has one attempt.
func notRepeatedText(jobType string) string {
	if jobType == model.CommandType {
		return "; the command may have started, so it was not repeated: a command has one attempt unless you set max_attempts or retry"
	}
	return "; the job may have started and has max_attempts 1, so it is not retried"
}

// errorPolicyFor returns the job type's error rule for a failure, or nil. It reads the current
// definition of the type, so a changed rule also applies to jobs that already exist.
func (op *outcomePolicy) errorPolicyFor(att *attempt, failure *job.Failure) *job.ErrorPolicy {
	if row := op.store.Type(model.KeyOf(att.agent.namespace, att.jobType)); row != nil {
		return model.ErrorPolicyFor(&row.TypeSpec, failure)
	}
	return nil
}

// finishAsSnoozed returns a FinishAttempt command that delays the job and does not count as a failure.
// Once a job has been snoozed maxSnoozes times, each further snooze does count as a failure. This
// keeps a job from being delayed forever without anyone noticing.
func (op *outcomePolicy) finishAsSnoozed(
	att *attempt, outcomeOverLimit job.Outcome, failure *job.Failure, wait job.Duration,
) *command.FinishAttempt {
	wait = min(max(wait, job.MinSnooze), job.MaxDuration)
	if int64(att.snoozeCount) >= op.maxSnoozes {
		limitFailure := *failure
		message := fmt.Sprintf("the job was already snoozed %d times and max_snoozes is %d: %s",
			att.snoozeCount, op.maxSnoozes, failure.Message)
		limitFailure.Message = textutil.ValidUTF8Prefix(message, maxFailureMessageBytes)
		return op.retryOrFail(att, outcomeOverLimit, &limitFailure, wait)
	}
	return &command.FinishAttempt{
		Outcome:   job.OutcomeSnoozed,
		Error:     failure,
		NextState: job.Scheduled,
		RunAt:     op.store.Now().Add(wait),
	}
}

// jittered varies d by up to 25%, so that jobs that failed together are not retried together. If
// exact is true, it returns d unchanged.
func jittered(d job.Duration, exact bool) job.Duration {
	if exact || d <= 0 {
		return d
	}
	return max(1, job.Duration(float64(d)*(0.75+0.5*rand.Float64())))
}
