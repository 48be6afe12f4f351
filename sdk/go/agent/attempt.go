package agent

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// attemptPhase is where an attempt stands on this agent.
type attemptPhase uint8

const (
	// phaseQueued is in the agent's own queue.
	phaseQueued attemptPhase = iota
	// phaseRunning has a handler that has not returned, whatever it was told.
	phaseRunning
	// phaseFinished has a handler that returned; the result may wait for its
	// acknowledgement.
	phaseFinished
)

// attempt is one attempt that this agent holds.
type attempt struct {
	rawJob RawJob
	// leaseDuration is the job's own; zero means the session's.
	leaseDuration time.Duration
	executor      *executor
	sendQueue     *sendQueue
	dispatchAck   wire.Ack

	// What follows is the executor's.
	phase attemptPhase
	// receivedAt is when the dispatch arrived, and startedAt is when the handler was called.
	receivedAt, startedAt time.Time
	// startDeadline is when it is too late for the handler to begin; zero is never.
	startDeadline time.Time
	// startSent is set when the cluster was told so in this session.
	startSent bool
	// leaseLost means that the handler was told to stop because the lease has ended.
	leaseLost     bool
	cancelHandler context.CancelCauseFunc
	// olderAttempt is an earlier attempt of the same job that the agent still holds.
	// blockedSuccessor is a later attempt that cannot start until this one finishes.
	olderAttempt, blockedSuccessor *attempt
	resultDelivery
	// revoked means that nothing more is reported about the attempt; revokedAt is since when.
	revoked   atomic.Bool
	revokedAt time.Time

	// ctx is that of the handler, written before it is called.
	ctx          context.Context //nolint:containedctx // it is the attempt's own, and the log of the attempt has to end with it
	logBuffer    logBuffer
	checkpoints  checkpointState
	outputStream outputStream
	// handlerCtx is ctx as the handler gets it.
	handlerCtx attemptContext
	steps      stepState
}

// resultDelivery is the way of an attempt's result.
type resultDelivery struct {
	// result is written once, before the attempt is added to the send queue. spooled is set if the
	// result is on disk or is being written there.
	result  *wire.Result
	spooled bool
	// outboxSeq is the result's position in the outbox. resultSentAt is when the result was last
	// queued for sending.
	outboxSeq    uint64
	resultSentAt time.Time
}

func newAttempt(d *wire.Dispatch, e *executor) *attempt {
	at := &attempt{executor: e, sendQueue: e.sendQueue, leaseDuration: durationFromMillis(d.LeaseMillis), dispatchAck: wire.Ack{Job: d.Job, Fence: d.Fence}}
	at.steps.stepsFromEarlierAttempts = d.CompletedSteps
	at.rawJob = newRawJob(d, at)
	return at
}

func (at *attempt) id() job.ID       { return at.rawJob.ID }
func (at *attempt) fence() job.Fence { return at.rawJob.Fence }

// retainedBytes is about how many bytes an attempt in the outbox keeps: its result, and the payload
// for the hooks. Its log has a bound of its own.
func (at *attempt) retainedBytes() int {
	n := 512 + len(at.rawJob.Payload) + len(at.rawJob.PayloadBytes) + len(at.result.Result) + len(at.result.ResultBytes)
	if e := at.result.Error; e != nil {
		n += len(e.Message) + len(e.Stack)
	}
	return n
}

// execute calls the handler and finishes the attempt. It doesn't return
// when the handler ends its goroutine (runtime.Goexit).
func (at *attempt) execute(h HandlerFunc) {
	if at.rawJob.Timeout > 0 {
		ctx, stop := context.WithTimeoutCause(at.ctx, at.rawJob.Timeout, ErrTimeout)
		defer stop()
		at.ctx = ctx
	}
	ctx := at.ctx
	var (
		out      any
		err      error
		returned bool
	)
	defer func() {
		if !returned {
			err = errorFromPanic(recover())
		}
		r := buildResult(out, err, context.Cause(ctx))
		if r != nil {
			r.Job, r.Fence = at.id(), at.fence()
		}
		at.executor.finishAttempt(at, r)
		at.executor.spoolIfOffline()
	}()
	at.handlerCtx = attemptContext{ctx, at}
	out, err = h(&at.handlerCtx, &at.rawJob)
	if s := at.steps.pendingSuspension(); s != nil {
		err = s // whatever the handler has made of it: the next attempt goes on behind the wait
	}
	returned = true
}

// buildResult returns the result to report for what the handler returned, nil when there is
// nothing to report.
func buildResult(out any, err, cause error) *wire.Result {
	r := new(wire.Result)
	if err == nil {
		// Work that was done is reported as done, also when it was told to stop
		// in the meantime: whether it still counts is for the fence to decide.
		r.Outcome = "completed"
		if err = encodeResultWithRecover(r, out); err == nil {
			return r
		}
		r.Outcome = "failed"
		r.Error = toWireFailure(err)
		return r
	}
	if !setErrorOutcome(r, cause, err) {
		return nil
	}
	return r
}

// encodeResultWithRecover is encodeResult with the panics of the user's marshalers caught.
func encodeResultWithRecover(r *wire.Result, out any) (err error) {
	defer func() {
		if v := recover(); v != nil {
			err = &panicError{value: fmt.Sprintf("encoding the result: %v", v), stack: debug.Stack()}
		}
	}()
	return encodeResult(r, out)
}
