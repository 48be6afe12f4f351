package agent

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// attemptPhase is the state of an attempt on this agent.
type attemptPhase uint8

const (
	// phaseQueued means that the attempt has not started yet.
	phaseQueued attemptPhase = iota
	// phaseRunning means that the handler has not returned, even if it has been cancelled.
	phaseRunning
	// phaseFinished means that the handler has returned or will never run. The result may still be
	// unacknowledged.
	phaseFinished
)

// attempt is the agent's state for one attempt of a job.
type attempt struct {
	rawJob RawJob
	// leaseDuration is the attempt's own lease, which can grow. If it is zero, the session's lease applies.
	leaseDuration time.Duration
	executor      *executor
	sendQueue     *sendQueue
	dispatchAck   wire.Ack
	// clusterEpoch is the value of sendQueue.clusterEpoch when the attempt was created.
	clusterEpoch uint64
	// neededUnits holds the number of units of each resource that the attempt needs.
	neededUnits map[string]int

	// The following fields are guarded by executor.mu.
	phase attemptPhase
	// receivedAt is when the dispatch arrived, and startedAt is when the handler was called.
	receivedAt, startedAt time.Time
	// startDeadline is the latest time at which the handler may start. Zero means no deadline.
	startDeadline time.Time
	// startSent is true if the agent has already reported, in the current session, that the handler
	// started.
	startSent bool
	// leaseLost is set when the handler has been cancelled because the lease expired.
	leaseLost     bool
	stuck         stuckState
	cancelHandler context.CancelCauseFunc
	// These fields link attempts of the same job. olderAttempt is an earlier attempt that the agent
	// still holds. blockedSuccessor is a later attempt that is waiting for this attempt to finish.
	olderAttempt, blockedSuccessor *attempt
	resultDelivery
	// revoked is true if the agent must not send any more messages about the attempt. revokedAt is
	// when the attempt was revoked.
	revoked   atomic.Bool
	revokedAt time.Time

	// ctx is the handler's context. It is set before the handler is called.
	ctx          context.Context //nolint:containedctx // blocked log and output writes must return when it is cancelled
	logBuffer    logBuffer
	checkpoints  checkpointState
	outputStream outputStream
	warning      pendingWarning
	// handlerCtx is the context that is passed to the handler. It carries a pointer to this
	// attempt, so that the functions for durable steps can find the attempt from the context.
	handlerCtx attemptContext
	steps      stepState
	watch      handlerWatch
}

// resultDelivery tracks an attempt's result until the cluster acknowledges it.
type resultDelivery struct {
	// The result field is set once, before the attempt is added to the send queue. The spooled
	// field is true if the result is on disk or is being written to disk.
	result  *wire.Result
	spooled bool
	// outboxSeq is the result's position in the outbox. resultSentAt is when the result was last
	// queued for sending.
	outboxSeq    uint64
	resultSentAt time.Time
}

func newAttempt(d *wire.Dispatch, e *executor) *attempt {
	at := &attempt{
		executor:      e,
		sendQueue:     e.sendQueue,
		leaseDuration: durationFromMillis(d.LeaseMillis),
		dispatchAck:   wire.Ack{Job: d.Job, Fence: d.Fence},
		neededUnits:   d.Resources,
	}
	at.clusterEpoch = e.sendQueue.clusterEpoch.Load()
	at.steps.at = at
	at.steps.dispatch = d
	if len(d.StepRetries) > 0 {
		at.steps.dispatchedAt = time.Now()
	}
	at.rawJob = newRawJob(d, at)
	return at
}

func (at *attempt) id() job.ID       { return at.rawJob.ID }
func (at *attempt) fence() job.Fence { return at.rawJob.Fence }

// retainedBytes estimates how much memory an attempt holds while it is in the outbox. The estimate
// includes the result and the recent output. It also includes the payload, because the agent keeps the payload for the
// hooks. The log is excluded because it has a separate limit.
func (at *attempt) retainedBytes() int {
	// The 512 bytes estimate the fixed overhead of an attempt.
	n := 512 + len(at.rawJob.Payload) + len(at.rawJob.PayloadBytes) + len(at.result.Result) + len(at.result.ResultBytes)
	n += int(at.outputStream.recent.creditCost) // the stream is closed, so it needs no lock
	if e := at.result.Error; e != nil {
		n += len(e.Message) + len(e.Stack)
	}
	return n
}

// execute calls the handler and finishes the attempt. If the handler calls runtime.Goexit, the
// attempt still finishes but execute does not return.
func (at *attempt) execute(h HandlerFunc) {
	if at.rawJob.Timeout > 0 {
		ctx, stop := context.WithTimeoutCause(at.ctx, at.rawJob.Timeout, ErrTimeout)
		defer stop()
		at.ctx = ctx
	}

	at.handlerCtx = attemptContext{at.ctx, at}
	at.watch = handlerWatch{executor: at.executor, job: &at.rawJob, ctx: at.ctx}
	runHandler(at.ctx, func() (any, error) {
		defer at.watch.watchHandler()()
		if err := at.steps.load(); err != nil {
			return nil, err
		}
		return h(&at.handlerCtx, &at.rawJob)
	}, at.finish)
}

// finish ends the attempt with its handler's result, which is nil if there is nothing to report.
func (at *attempt) finish(result *wire.Result) {
	result = at.steps.conclude(result)
	if result != nil {
		result.Job = at.id()
		result.Fence = at.fence()
		result.HasChildren = at.steps.sentChildren.Load()

		// Lines are withheld during a replay, because an earlier attempt may have logged them. Unless the
		// job is only being suspended, log the ones that are still withheld.
		if !result.IsSuspension() {
			for _, line := range at.steps.logs.unmute() {
				at.appendLogLine(line)
			}
		}
		hasFailed := result.Outcome == "failed" || result.Outcome == "timed_out"
		if hasFailed && result.Error != nil {
			at.logFailure(result.Error, "")
		}
	}

	at.executor.finishAttempt(at, result)
	at.executor.spoolIfOffline()
}

// runHandler calls handler, whose context is ctx, and passes the result of buildResult to finish. It
// calls finish even if the handler, or a method of a value that the handler returned, panics or calls
// runtime.Goexit.
func runHandler(ctx context.Context, handler func() (any, error), finish func(*wire.Result)) {
	var result *wire.Result
	defer func() { finish(result) }()

	// After a panic or Goexit, this deferred function runs first, and sets the result that finish receives.
	returned := false
	defer func() {
		if !returned {
			result = buildResult(nil, errorFromPanic(recover()), context.Cause(ctx))
		}
	}()

	value, err := handler()
	result = buildResult(value, err, context.Cause(ctx))
	returned = true
}

// buildResult converts a handler's return values to a result. It returns nil if the agent should
// not report a result. The cause argument is the cancellation cause of the handler's context, or
// nil if the context was not cancelled.
func buildResult(value any, err, cause error) *wire.Result {
	result := new(wire.Result)
	if err == nil {
		// The handler may have been cancelled without noticing; see callWatched. The cluster uses the
		// fencing token to decide whether the result still counts.
		result.Outcome = "completed"
		if err := encodeResult(result, value); err != nil {
			discardResult(result, err)
		}
		return result
	}

	if !setErrorOutcome(result, cause, err) {
		return nil
	}
	return result
}
