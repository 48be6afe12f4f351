package agent

import (
	"context"
	"errors"
	"slices"

	"github.com/orrery-io/orrery/internal/shared/validate"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Saga calls fn as a block that the cluster rolls back unless fn returns nil. The block's steps are those that
// use the context that fn receives:
//
//	err := agent.Saga(ctx, "order", func(ctx context.Context) error {
//		_, err := agent.Step(ctx, "charge", charge, agent.Compensate(func(p Payment) task.Child[any] {
//			return refund.With(p)
//		}))
//		if err != nil {
//			return err
//		}
//		_, err = agent.Step(ctx, "ship", ship)
//		return err
//	})
//
// If fn returns an error or panics, or the job is cancelled or runs out of attempts, no further step starts in the
// block. The cluster runs the compensations of its steps as child jobs, latest first, before the job runs another
// step or ends. If the job is suspended or retried instead, nothing is undone. Saga returns the error of fn.
//
// A step that did not complete had no effect only if each of its attempts returned a [Permanent] error or [Snooze].
// Otherwise, its outcome is unknown, even if fn has handled the error. A rollback then undoes nothing, and the job
// fails with the error kind "saga_undecided", unless the step has [Always] or [NoEffect]. The job also fails that way
// if it ends in the block for another reason.
//
// If fn returns nil after the job was cancelled, the block is still rolled back, unless it has completed a step that
// has neither a compensation nor NoEffect. Put such a step last.
//
// Several goroutines may run steps in the block. A function or child that has begun is not interrupted if its
// context is cancelled with a cause, as in an errgroup, because its outcome would then be unknown. Once fn has
// returned an error, the block's unfinished steps return a [*StepError].
//
// The name must be 1 to 200 bytes long, and unique among the job's sagas. The job fails permanently if the block is
// inside a step or another block, or if the agent may not submit jobs. In the handler of a call, Saga returns a
// permanent error.
func Saga(ctx context.Context, name string, fn func(ctx context.Context) error) (err error) {
	at := attemptFromContext(ctx)
	if at == nil {
		return Permanent(errors.New("agent: Saga requires the context of a job's handler; calls cannot run sagas"))
	}
	block, err := at.steps.enterSaga(ctx, name)
	if err != nil {
		return err
	}

	hasReturned := false
	defer func() {
		if !hasReturned {
			at.steps.leaveSaga(block, true)
		}
	}()
	err = fn(context.WithValue(ctx, sagaBlockKey{}, block))
	hasReturned = true

	if err == nil {
		return at.steps.finishSaga(block)
	}
	_, isSnooze := errors.AsType[*snoozeError](usableError(err))
	at.steps.leaveSaga(block, !isSnooze)
	return err
}

// sagaBlock is a call of [Saga] in this attempt.
type sagaBlock struct {
	name string
	// isRolledBack is set if the cluster has undone the block, so that only its recorded steps can be replayed.
	isRolledBack bool
	// left is closed when an error leaves the block.
	left chan struct{}

	// The following fields are guarded by stepState.mu. The steps that outlive a finished block are ordinary steps.
	isFinished, isLeft bool
	// isStored is set if the cluster holds some of the block's steps.
	isStored bool
	// dropped holds the compensations that the cluster dropped when the block finished in an earlier attempt. It
	// needs them again if a retry from a step has reopened the block.
	dropped []compensation
}

type sagaBlockKey struct{}

func blockFromContext(ctx context.Context) *sagaBlock {
	block, _ := ctx.Value(sagaBlockKey{}).(*sagaBlock)
	return block
}

// isLive reports whether b exists and can still be rolled back. The caller holds stepState.mu.
func (b *sagaBlock) isLive() bool { return b != nil && !b.isRolledBack && !b.isFinished }

// whenLeft returns a channel that is closed when an error leaves b, which may be nil.
func (b *sagaBlock) whenLeft() <-chan struct{} {
	if b == nil {
		return nil
	}
	return b.left
}

func (b *sagaBlock) divergence(step string) error {
	return divergence(step, "the saga %q was rolled back after an error, but this attempt did not return that error again; "+
		"move the code that failed into a step", b.name)
}

// sagaState is the part of stepState that tracks the blocks.
type sagaState struct {
	entered map[string]bool
	// owed holds the blocks that an error has left, and that must be rolled back before the handler goes on.
	owed []*sagaBlock
	// isSending is set while a request is in flight, because the cluster must receive them in order.
	isSending bool
}

func (s *stepState) enterSaga(ctx context.Context, name string) (*sagaBlock, error) {
	if problem := validate.StepName(name); problem != "" {
		return nil, s.failJob(ctx, "", "the saga name %.100q %s", name, problem)
	}
	if findCaller(ctx) == fromStepFunction {
		return nil, s.failJob(ctx, "", "the saga %q %w", name, errNested)
	}

	outer := blockFromContext(ctx)
	s.mu.Lock()
	isNested := outer != nil && !outer.isFinished
	isRepeated := s.sagas.entered[name]
	if s.sagas.entered == nil {
		s.sagas.entered = make(map[string]bool)
	}
	s.sagas.entered[name] = true
	s.mu.Unlock()

	switch {
	case isNested:
		return nil, s.failJob(ctx, "", "the saga %q is nested in the saga %q; run it in a child job", name, outer.name)
	case isRepeated:
		return nil, s.failJob(ctx, "", "the saga name %q is used twice; in a loop, add the item's key", name)
	}
	return &sagaBlock{name: name, isRolledBack: slices.Contains(s.dispatch.RolledBack, name), left: make(chan struct{})}, nil
}

// finishSaga returns nil once the cluster has accepted the end of the block. After a cancellation, the cluster may
// end the attempt instead.
func (s *stepState) finishSaga(block *sagaBlock) error {
	s.mu.Lock()
	if block.isRolledBack {
		s.endLocked(block.divergence(""))
	}
	block.isFinished = true
	hasFinished := s.isGoingOn()
	if block.isStored {
		hasFinished = s.sendSaga(&wire.StepSaga{Action: wire.SagaFinish, Name: block.name}, s.isGoingOn)
	}
	s.mu.Unlock()

	if !hasFinished {
		return s.awaitEnd()
	}
	return nil
}

// leaveSaga stops the block's steps. Only a failure makes the cluster roll the block back.
func (s *stepState) leaveSaga(block *sagaBlock, isFailure bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	block.isLeft = true
	close(block.left)

	if isFailure && !block.isRolledBack && s.sendSaga(&wire.StepSaga{Action: wire.SagaLeave, Name: block.name}, s.isGoingOn) {
		s.sagas.owed = append(s.sagas.owed, block)
	}
}

// rollBackIfOwed ends the attempt if the cluster must roll back a block before it replays the handler. It reports
// whether it has done so. The caller holds s.mu.
func (s *stepState) rollBackIfOwed() bool {
	owed := s.sagas.owed
	if len(owed) == 0 || s.end.err != nil {
		return false
	}

	s.end.holds++
	s.endLocked(ErrSuspended)
	go func() {
		defer s.releaseHold()
		s.mu.Lock()
		defer s.mu.Unlock()
		for _, block := range owed {
			s.sendSaga(&wire.StepSaga{Action: wire.SagaAbandon, Name: block.name}, func() bool { return true })
		}
	}()
	return true
}

// isGoingOn reports whether the attempt is neither stopped nor ending. The caller holds s.mu.
func (s *stepState) isGoingOn() bool {
	s.endIfStopped()
	return s.end.err == nil
}

// sendSaga waits for the earlier requests, and then sends this one if isNeeded returns true. It reports whether the
// cluster has accepted it. The attempt does not end meanwhile, unless it is stopped. The caller holds s.mu, which
// sendSaga releases while it waits.
func (s *stepState) sendSaga(request *wire.StepSaga, isNeeded func() bool) bool {
	s.end.holds++
	s.heldSteps++
	defer func() {
		s.end.holds--
		s.heldSteps--
		s.interruptUnlessHeld()
		s.noteProgress()
	}()

	for s.sagas.isSending {
		s.awaitChange(nil)
	}
	if !isNeeded() {
		return false
	}

	s.sagas.isSending = true
	s.mu.Unlock()
	ack := s.request(s.at.ctx, wire.Step{Saga: request}, nil)
	s.mu.Lock()
	s.sagas.isSending = false
	return ack != nil && ack.RejectionReason == "" && !ack.Replay
}
