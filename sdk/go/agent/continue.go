package agent

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// ContinueAsNew restarts the job with new arguments and no recorded steps, so that it can run forever. It
// ends the attempt, so the handler must return immediately:
//
//	return nil, j.ContinueAsNew(ctx, Subscription{Customer: j.Args.Customer, Month: j.Args.Month + 1})
//
// The job keeps its ID, its keys and the signals that it has not received yet. Its checkpoint is deleted, its
// unfinished children are cancelled, and each [StepKey] changes. Each [Step] that has begun first runs to its
// final outcome, including its retries. If one fails, so does the job.
//
// ContinueAsNew returns nil if it succeeds, so that code that compensates for errors does not run. If the handler
// then begins another step, for example in a deferred function, the job fails instead of skipping that step.
//
// A [WaitFor] that has lost a select stays open, and can consume a signal that the next round needs. Use [Race] instead.
//
// In the handler of a call, ContinueAsNew returns a permanent error.
func (j *Job[In]) ContinueAsNew(ctx context.Context, args In) error {
	at := attemptFromContext(ctx)
	if at == nil {
		return Permanent(errors.New("agent: ContinueAsNew requires the context of a job's handler; calls cannot continue as new"))
	}

	steps := &at.steps
	from := findCaller(ctx)
	if from == fromStepFunction {
		return steps.failJob(ctx, "", "ContinueAsNew %w", errNested)
	}

	next, err := encodeContinuation(args)
	if err != nil {
		return steps.failJob(ctx, "", "the payload for ContinueAsNew %w", err)
	}
	// On a JSON connection, the cluster would take null to mean that the payload stays the same.
	if string(next.Payload) == "null" && string(orJSONNull(steps.dispatch.Payload)) != "null" {
		return steps.failJob(ctx, "", "ContinueAsNew cannot replace a payload with null; pass a struct or an empty value instead")
	}

	if !steps.beginContinuation() {
		return steps.awaitEnd()
	}

	ack := steps.request(at.ctx, wire.Step{Continue: next}, nil)
	if !steps.finishContinuation(ack) {
		return steps.awaitEnd()
	}
	steps.hasContinued.Store(from == fromHandlerGoroutine)
	return nil
}

func encodeContinuation(args any) (*wire.StepContinue, error) {
	raw, isBinary := args.([]byte)
	switch {
	case !isBinary:
		payload, err := encodeStepResult(args)
		return &wire.StepContinue{Payload: payload}, err
	case len(raw) == 0 || len(raw) > job.MaxPayloadBytes:
		return nil, fmt.Errorf("is %d bytes; a binary payload must have 1 to %d", len(raw), job.MaxPayloadBytes)
	}
	return &wire.StepContinue{PayloadBytes: bytes.Clone(raw)}, nil
}

// beginContinuation keeps further steps from starting, and waits for the function steps. It returns false
// if the attempt is ending for another reason.
func (s *stepState) beginContinuation() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checkMustReach()
	if s.isFinishing || s.rollBackIfOwed() {
		return false
	}

	s.isFinishing = true
	s.hasSucceeded = true
	s.noteProgress()
	s.awaitRetriedSteps()
	for _, c := range s.calls {
		c.isShielded = true // the handler can no longer clean up, so a cancellation goes to the next round
	}

	s.awaitFunctionSteps()
	s.endIfStopped()
	if s.end.err != nil {
		return false
	}

	// Decide to suspend the job, but hold off the cancellation of the handler's context until
	// finishContinuation, so that the request can still be sent.
	s.end.holds++
	s.end.isShielded = s.shieldsCleanup()
	s.endLocked(ErrSuspended)
	return true
}

// finishContinuation releases the hold that beginContinuation took, and reports whether the cluster has
// accepted the request. ack is nil if the attempt was interrupted before the response arrived.
func (s *stepState) finishContinuation(ack *wire.StepAck) bool {
	defer s.releaseHold()
	if ack != nil && ack.RejectionReason != "" {
		s.withdrawContinuation(mistakeAt("", "the job cannot continue as new: %s", ack.RejectionReason))
		return false
	}
	return ack != nil
}

// withdrawContinuation replaces the suspension that beginContinuation decided on with err. The job then
// fails with its history intact.
func (s *stepState) withdrawContinuation(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.end.err = err
}

// rejectIfContinued fails the job if the handler's own goroutine begins a step after ContinueAsNew.
//
// It ignores the steps of other goroutines. Those goroutines have received ErrSuspended, so they may be
// trying to compensate for that error. Such steps must not run, but they are not a mistake.
func (s *stepState) rejectIfContinued(name string, from stepCaller) {
	if from != fromHandlerGoroutine {
		return
	}
	if s.hasContinued.Swap(false) {
		s.withdrawContinuation(mistakeAt(name, "step %q cannot run after ContinueAsNew; return the result of ContinueAsNew immediately, and run deferred steps before the call", name))
	}
}
