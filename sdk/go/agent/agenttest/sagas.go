package agenttest

import (
	"slices"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// sagaLedger is the cluster's record of a job's saga blocks.
type sagaLedger struct {
	// steps holds the steps of the unfinished blocks, in the order in which they began.
	steps []*step
	// wasLeft is set if an error has left a block in the latest attempt.
	wasLeft bool
	// abandoned names the blocks to roll back before the next attempt.
	abandoned, rolledBack []string
	// overtaken names the blocks that have ended after a cancellation, and are rolled back when the job ends.
	overtaken []string
}

// sagaRole is the part that a function or child step plays in its block.
type sagaRole struct {
	// StepSaga is the latest request about the step. It is empty outside a block.
	wire.StepSaga
	// isCalling is set while the function has not reported.
	isCalling bool
	// mayBeLast is set from the step's success until the handler shows that its block continues.
	mayBeLast bool
	// isFinal is set once the block has finished, and isUndone once the compensation has completed.
	isFinal, isUndone bool
}

// hasReturned reports whether the compensation was built from the step's result.
func (r *sagaRole) hasReturned() bool { return r.Action == wire.SagaCompensate }

// startAttempt adds the ledger to the next attempt's dispatch.
func (l *sagaLedger) startAttempt(dispatch *wire.Dispatch) {
	l.wasLeft = false
	dispatch.RolledBack = l.rolledBack
	for _, s := range l.steps {
		dispatch.SagaSteps = append(dispatch.SagaSteps, s.name)
		if s.saga.Expected && !s.saga.hasReturned() {
			dispatch.Uncompensated = append(dispatch.Uncompensated, s.name)
		}
	}
}

// noteProgress records that the handler has continued after the outcomes that it has received.
func (l *sagaLedger) noteProgress() {
	for _, s := range l.steps {
		s.saga.mayBeLast = false
	}
}

// handleSaga applies a request, and reports whether the handler may continue.
func (j *simJob) handleSaga(request *wire.StepSaga) bool {
	l := &j.sagas
	switch request.Action {
	case wire.SagaBegin:
		if j.isCancelledInSaga() {
			return false
		}
		l.noteProgress()
		j.joinSaga(request)
	case wire.SagaCompensate:
		if !j.step(request.Step).resultOmitsWork() {
			j.joinSaga(request)
		}
	case wire.SagaFinish:
		// A handler that cleans up continues, so that it receives the cancellation at its next step.
		return j.finishSaga(request.Name) || !j.isCancelledInSaga()
	case wire.SagaLeave:
		l.noteProgress()
		l.wasLeft = true
	case wire.SagaAbandon:
		l.abandoned = append(l.abandoned, request.Name)
	}
	return true
}

func (j *simJob) joinSaga(request *wire.StepSaga) {
	s := j.step(request.Step)
	if !slices.Contains(j.sagas.steps, s) {
		j.sagas.steps = append(j.sagas.steps, s)
	}
	s.saga.StepSaga = *request
	s.saga.isCalling = request.Attempt > 0
}

// finishSaga ends a block, unless a cancellation came first and a rollback can reverse all its work. It reports
// whether the block has finished.
func (j *simJob) finishSaga(name string) bool {
	l := &j.sagas
	inBlock := func(s *step) bool { return s.saga.Name == name }
	isIrreversible := func(s *step) bool { return inBlock(s) && s.stands() && s.saga.Job == nil }
	isCancelling := j.dispatch.CancelRequested && !j.hasReceivedCancellation()
	if isCancelling && slices.ContainsFunc(l.steps, inBlock) && !slices.ContainsFunc(l.steps, isIrreversible) {
		l.overtaken = append(l.overtaken, name)
	}
	if slices.Contains(l.overtaken, name) {
		return false
	}

	for _, s := range l.steps {
		s.saga.isFinal = inBlock(s)
	}
	l.steps = slices.DeleteFunc(l.steps, inBlock)
	return true
}
