package replaytest

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

// An ending names the steps of a job's saga blocks that had an effect, or may have had one.
type ending struct {
	// Undone is in the order of the compensations.
	Undone   []string `json:"undone,omitempty"`
	Standing []string `json:"standing,omitempty"`
	Unknown  []string `json:"unknown,omitempty"`
}

// A begunStep is a function or child step, as far as the cluster can know it. The reference never reads call.Works.
type begunStep struct {
	*statement
	name, result string
	// hasCompletedChild is also set if the step itself has failed or was cancelled.
	hasCompleted, hasCompletedChild bool
	// wasAmbiguous is set if an attempt ended in anything but a result, a permanent error or a snooze.
	wasAmbiguous bool
	// isUnseen is set if a child has completed after the handler's last attempt.
	isUnseen bool
	isUndone bool
}

func (s *begunStep) stands() bool {
	return (s.hasCompleted || s.hasCompletedChild) && !s.NoEffect && !s.isUndone
}

func (s *begunStep) isUnknown() bool {
	return s.wasAmbiguous && !s.hasCompleted && !s.NoEffect && !s.isUndone
}

func (s *begunStep) hasCompensation() bool { return s.Undo != nil && (s.hasCompleted || s.Always) }

// needsOperator reports whether a rollback would leave work in place that the handler may want undone.
func (s *begunStep) needsOperator() bool {
	if s.hasCompensation() {
		return false
	}
	return s.isUnknown() || s.stands() && (s.Undo != nil || s.isUnseen)
}

// A referenceBlock is a saga block that a job has entered.
type referenceBlock struct {
	steps []*begunStep
	state blockState
}

type blockState int

const (
	blockOpen blockState = iota
	blockFinished
	blockLeft      // by an error
	blockCancelled // has ended after a cancellation, and is rolled back when the handler has cleaned up
	blockRolledBack
)

func (b *referenceBlock) isReversible() bool {
	return !slices.ContainsFunc(b.steps, func(s *begunStep) bool { return s.stands() && s.Undo == nil })
}

// isInSaga reports whether the cluster holds steps of an open block, so that a cancellation lets functions finish.
func (j *referenceJob) isInSaga() bool { return j.hasBlock(blockOpen) }

func (j *referenceJob) begin(s *statement, name string) *begunStep {
	step := &begunStep{statement: s, name: name}
	j.begun = append(j.begun, step)
	if j.openBlock != nil {
		j.openBlock.steps = append(j.openBlock.steps, step)
	}
	return step
}

// saga runs a block. If the block does not finish, its rollback waits for the handler's next step or its end.
func (j *referenceJob) saga(s *statement, suffix string, t *trace) *failure {
	b := new(referenceBlock)
	j.blocks = append(j.blocks, b)
	j.openBlock = b
	f := j.block(s.Body, suffix, t)
	j.openBlock = nil

	isTooLate := j.cancellation == cancelPending && len(b.steps) > 0 && b.isReversible()
	switch {
	case f != nil:
		b.state = blockLeft
	case isTooLate && j.allowsCleanup:
		b.state = blockCancelled
	case isTooLate:
		return j.stop()
	default:
		b.state = blockFinished
	}
	return f
}

// rollBack undoes the blocks that are in one of the given states. It returns the failure that stops it, or nil.
func (j *referenceJob) rollBack(states ...blockState) *failure {
	var steps []*begunStep
	for _, b := range j.blocks {
		if slices.Contains(states, b.state) {
			j.prediction.hasJointRollback = j.prediction.hasJointRollback || len(steps) > 0
			steps = append(steps, b.steps...)
			b.state = blockRolledBack
		}
	}
	if slices.ContainsFunc(steps, (*begunStep).needsOperator) {
		j.rollbackFailure = &failure{kind: job.SagaUndecidedKind, isFatal: true}
	}

	for _, s := range slices.Backward(steps) {
		if s.hasCompensation() && j.rollbackFailure == nil {
			j.rollbackFailure = j.compensate(s)
		}
	}
	return j.rollbackFailure
}

func (j *referenceJob) compensate(s *begunStep) *failure {
	compensation := j.newChild(1)
	compensation.isCompensation = true
	if _, f := compensation.run(undoID(j.programID, s.name, s.result), s.Undo); f != nil {
		j.prediction.noteTiming(j.prediction.hasConcurrentSagaSteps) // their compensations run in either order
		return &failure{kind: job.CompensationFailedKind, isFatal: true}
	}

	s.isUndone = true
	j.undone = append(j.undone, s.name)
	return nil
}

// end rolls back the unfinished blocks of a job whose handler has ended with f. It returns the job's state and failure.
func (j *referenceJob) end(f *failure) (job.State, *failure) {
	state, f := j.state(f)
	unfinished := []blockState{blockOpen, blockLeft, blockCancelled}
	j.isEndedByRollback = j.hasBlock(unfinished...)
	if j.rollbackFailure != nil || j.rollBack(unfinished...) != nil {
		return job.Failed, j.rollbackFailure
	}
	return state, f
}

// hasBlock reports whether a block with steps is in one of the given states.
func (j *referenceJob) hasBlock(states ...blockState) bool {
	return slices.ContainsFunc(j.blocks, func(b *referenceBlock) bool { return len(b.steps) > 0 && slices.Contains(states, b.state) })
}

// mayHaveWorked reports whether the outcome of a child that has ended with f is unknown to its parent.
func (j *referenceJob) mayHaveWorked(f *failure) bool {
	hasStandingBlock := slices.ContainsFunc(j.blocks, func(b *referenceBlock) bool {
		return b.state == blockFinished && slices.ContainsFunc(b.steps, (*begunStep).stands)
	})
	switch {
	case j.rollbackFailure != nil, hasStandingBlock, slices.ContainsFunc(j.begun, (*begunStep).isUnknown):
		return true
	case j.isEndedByRollback:
		return false
	}
	return f.isAmbiguous || j.cancellation != notCancelled && len(j.begun) > 0
}

func (j *referenceJob) ending() ending {
	e := ending{Undone: j.undone}
	for _, b := range j.blocks {
		for _, s := range b.steps {
			if s.stands() {
				e.Standing = append(e.Standing, s.name)
			}
			if s.isUnknown() {
				e.Unknown = append(e.Unknown, s.name)
			}
		}
	}
	return e
}
