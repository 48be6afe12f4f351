package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// sagaMember is the part that a step plays in its saga.
type sagaMember struct {
	// block is nil outside a saga.
	block  *sagaBlock
	effect stepEffect
	// hasBegun is set once the cluster has accepted the step's start in this attempt.
	hasBegun bool
	// givenCtx is the context that the handler passed, and release frees its replacement. See outlastSiblings.
	givenCtx context.Context //nolint:containedctx // the value lives only as long as the call
	release  func()
}

// compensation is a request that carries a step's compensation, or the reason why that cannot be built.
type compensation struct {
	request *wire.StepSaga
	err     error
}

// rejoinSaga handles a step that an earlier attempt began in an unfinished block. The caller holds steps.mu.
func (c *stepCall) rejoinSaga() {
	if !c.saga.block.isLive() || !slices.Contains(c.steps.dispatch.SagaSteps, c.name) {
		return
	}
	c.saga.block.isStored = true
	if c.outcome == nil {
		c.outlastSiblings()
	}
}

// sagaRequest returns a request about the step. If withJob is set, it builds the compensation from result.
func (c *stepCall) sagaRequest(action string, withJob bool, result any) (built compensation) {
	effect := c.saga.effect
	built.request = &wire.StepSaga{
		Action:   action,
		Name:     c.saga.block.name,
		Step:     c.name,
		Expected: effect.compensator != nil,
		Always:   effect.always,
		NoEffect: effect.none,
	}
	if !withJob {
		return built
	}

	defer func() {
		if v := recover(); v != nil {
			built.err = fmt.Errorf("panic: %v", v)
		}
		if built.err != nil {
			built.err = mistakeAt(c.name, "the compensation of step %q cannot be built: %w", c.name, built.err)
		}
	}()
	traceparent, _ := c.ctx.Value(traceparentKey{}).(string)
	built.request.Job, built.err = effect.compensator.encode(result, traceparent)
	return built
}

// beginInSaga notifies the cluster that the step may have an effect, and reports whether the step may start.
// attempt is zero for a child step.
func (c *stepCall) beginInSaga(attempt int) bool {
	s, block := c.steps, c.saga.block
	if block == nil {
		return true
	}
	begin := c.sagaRequest(wire.SagaBegin, c.saga.effect.always, nil)
	begin.request.Attempt = attempt

	s.mu.Lock()
	defer s.mu.Unlock()
	if begin.err != nil {
		s.endLocked(begin.err)
	}
	block.isStored = true
	c.saga.hasBegun = s.sendSaga(begin.request, func() bool { return s.isGoingOn() && !block.isLeft && !block.isFinished })
	if c.saga.hasBegun {
		c.outlastSiblings()
	}
	return c.saga.hasBegun || (block.isFinished && s.isGoingOn())
}

// storeCompensation ensures that the cluster can undo a step that has succeeded, in this attempt or an earlier one.
// It reports false if the attempt is ending instead.
func (c *stepCall) storeCompensation(result any) bool {
	s, block := c.steps, c.saga.block
	if c.saga.effect.compensator == nil || !c.startsWork || block.isRolledBack {
		return true
	}
	isOwed := c.saga.hasBegun || slices.Contains(s.dispatch.Uncompensated, c.name)
	if !isOwed && slices.Contains(s.dispatch.SagaSteps, c.name) {
		return true
	}

	// It is built now even if it is never sent, because the handler may change the result.
	built := c.sagaRequest(wire.SagaCompensate, true, result)
	s.mu.Lock()
	defer s.mu.Unlock()
	if !isOwed {
		block.dropped = append(block.dropped, built)
		return true
	}
	s.sendCompensation(block, built)
	return s.isGoingOn()
}

// restoreCompensations sends the dropped compensations of the block before a new step. The caller holds steps.mu.
func (c *stepCall) restoreCompensations() {
	block := c.saga.block
	for block != nil && !c.isResumed && len(block.dropped) > 0 {
		next := block.dropped[0]
		block.dropped = block.dropped[1:]
		c.steps.sendCompensation(block, next)
	}
}

// sendCompensation sends a compensation even if the attempt is ending. The caller holds s.mu.
func (s *stepState) sendCompensation(block *sagaBlock, built compensation) {
	if built.err == nil {
		block.isStored = true
		s.sendSaga(built.request, block.isLive)
	} else if block.isLive() {
		s.endLocked(built.err)
	}
}

// orphanError is the error of a step that cannot continue because an error has left its block. It is not
// recorded, because a retry of the job may continue the block.
func (c *stepCall) orphanError() error {
	message := fmt.Sprintf("an error has left its saga %q", c.saga.block.name)
	return &StepError{Step: c.name, Failure: Error{Kind: job.StepCancelledKind, Message: message, Err: context.Canceled}}
}

// awaitBlockError holds a step that can never start, because its block was rolled back. Another goroutine must
// be about to return the error that caused the rollback, or the handler has diverged.
func (c *stepCall) awaitBlockError() {
	s := c.steps
	limit := concurrentGracePeriod
	if c.isConcurrent {
		limit = replayGracePeriod
	}

	select {
	case <-c.saga.block.left:
	case <-c.ctx.Done():
	case <-s.at.ctx.Done():
	case <-time.After(s.limitByTimeout(limit)):
		s.endAttempt(c.saga.block.divergence(c.name))
	}
}

// outlastSiblings replaces the context of a step that has begun with one that ignores a cancellation with a cause.
// An errgroup would otherwise interrupt the step when another one fails, and leave its outcome unknown. The caller
// holds steps.mu.
func (c *stepCall) outlastSiblings() {
	given, attemptCtx := c.ctx, c.steps.at.ctx
	if c.saga.givenCtx != nil || given.Done() == nil || given.Done() == attemptCtx.Done() {
		return
	}

	ctx, cancel := context.WithCancel(&mergedContext{Context: attemptCtx, value: context.WithoutCancel(given).Value})
	stopTimer := func() {}
	deadline, hasDeadline := given.Deadline()
	if attemptDeadline, _ := attemptCtx.Deadline(); hasDeadline && !deadline.Equal(attemptDeadline) {
		ctx, stopTimer = context.WithDeadline(ctx, deadline)
	}
	stopWatching := context.AfterFunc(given, func() {
		if context.Cause(given) == context.Canceled { //nolint:errorlint // a sibling's error may wrap it
			cancel()
		}
	})

	c.ctx = ctx
	c.saga.givenCtx = given
	c.saga.release = func() {
		stopWatching()
		stopTimer()
		cancel()
	}
}

// acceptInterruption restores the context that the handler passed, if a function has failed because it used that
// context instead of its own. The step then counts as cancelled, and its outcome as unknown.
func (c *stepCall) acceptInterruption(err error) {
	given := c.saga.givenCtx
	if given != nil && given.Err() != nil && (errors.Is(err, given.Err()) || errors.Is(err, context.Cause(given))) {
		c.steps.mu.Lock()
		defer c.steps.mu.Unlock()
		c.ctx = given
	}
}
