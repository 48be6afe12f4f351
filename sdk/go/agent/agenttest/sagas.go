package agenttest

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// sagaLedger is the cluster's record of a job's saga blocks.
type sagaLedger struct {
	// steps holds the steps of the unfinished blocks, in the order in which they began.
	steps []*sagaStep
	// wasLeft is set if an error has left a block in the latest attempt.
	wasLeft bool
	// abandoned names the blocks to roll back before the next attempt.
	abandoned, rolledBack []string
}

// sagaStep is a function or child step that has begun in a block.
type sagaStep struct {
	// StepSaga is the latest request about the step.
	wire.StepSaga
	// isCalling is set while the function has not reported.
	isCalling, wasInterrupted bool
}

// hasReturned reports whether the compensation was built from the step's result.
func (s *sagaStep) hasReturned() bool { return s.Action == wire.SagaCompensate }

func (l *sagaLedger) step(name string) *sagaStep {
	if i := slices.IndexFunc(l.steps, func(s *sagaStep) bool { return s.Step == name }); i >= 0 {
		return l.steps[i]
	}
	return nil
}

// startAttempt adds the ledger to the next attempt's dispatch.
func (l *sagaLedger) startAttempt(dispatch *wire.Dispatch) {
	l.wasLeft = false
	dispatch.RolledBack = l.rolledBack
	for _, s := range l.steps {
		dispatch.SagaSteps = append(dispatch.SagaSteps, s.Step)
		if s.Expected && !s.hasReturned() {
			dispatch.Uncompensated = append(dispatch.Uncompensated, s.Step)
		}
	}
}

func (l *sagaLedger) handle(request *wire.StepSaga) {
	switch request.Action {
	case wire.SagaBegin, wire.SagaCompensate:
		s := l.step(request.Step)
		if s == nil {
			s = new(sagaStep)
			l.steps = append(l.steps, s)
		}
		s.StepSaga = *request
		s.isCalling = request.Attempt > 0
	case wire.SagaFinish:
		l.steps = slices.DeleteFunc(l.steps, func(s *sagaStep) bool { return s.Name == request.Name })
	case wire.SagaLeave:
		l.wasLeft = true
	case wire.SagaAbandon:
		l.abandoned = append(l.abandoned, request.Name)
	}
}

// noteReport records how a call of a function has ended. The failure is nil for a success.
func (l *sagaLedger) noteReport(name string, failure *wire.Failure) {
	if s := l.step(name); s != nil && s.isCalling {
		wasCut := failure != nil && (failure.Kind == "timeout" || failure.Kind == job.StepCancelledKind)
		s.wasInterrupted = s.wasInterrupted || wasCut
		s.isCalling = false
	}
}
