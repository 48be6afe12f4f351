package stepapi

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/gate"
	"github.com/orrery-io/orrery/internal/lang/budget"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/scheduler/admission"
)

var sagaActions = map[string]command.SagaAction{
	wire.SagaBegin:      command.SagaBegin,
	wire.SagaCompensate: command.SagaCompensate,
	wire.SagaFinish:     command.SagaFinish,
	wire.SagaLeave:      command.SagaLeave,
	wire.SagaAbandon:    command.SagaAbandon,
}

// updateSaga records an event in a saga block. If a step may not begin or the block may not finish, it asks the agent
// to end the attempt.
func (s *Session) updateSaga(ctx context.Context, j *model.Job, req *wire.Step, ack *wire.StepAck) (err error) {
	saga := req.Saga
	principal := access.Resolve(s.Machine, s.identity)
	if err := s.checkSagaAllowed(ctx, principal, saga); err != nil {
		return err
	}

	cmd := &command.UpdateSaga{
		Job:      req.Job,
		Fence:    req.Fence,
		Action:   sagaActions[saga.Action],
		Saga:     saga.Name,
		Step:     saga.Step,
		Attempt:  saga.Attempt,
		Expected: saga.Expected,
		NoEffect: saga.NoEffect,
	}
	if len(saga.Job) > 0 {
		cmd.Compensation, err = s.admitCompensation(ctx, principal, j, saga)
		if err != nil {
			return err
		}
	}
	if err := s.commitAs(ctx, principal, cmd); err != nil {
		return err
	}

	j, err = s.load(ctx, req)
	if err != nil {
		return err
	}
	ack.CancelRequested = j.AwaitsHandlerStop()
	switch saga.Action {
	case wire.SagaFinish:
		// A handler that cleans up must continue instead, so that it receives the cancellation at its next step.
		ack.Replay = j.Sagas().HasSteps(saga.Name) && !j.CleaningUp()
	case wire.SagaBegin:
		step := j.Sagas().Step(saga.Step)
		hasBegun := step != nil && (saga.Attempt == 0 || step.Fence == req.Fence && step.Call == saga.Attempt)
		ack.Replay = !hasBegun
	}
	return nil
}

// checkSagaAllowed rejects the first step of a block whose compensations could not be stored afterward.
func (s *Session) checkSagaAllowed(ctx context.Context, principal access.Principal, saga *wire.StepSaga) error {
	if version := s.Machine.SchemaVersion(); version < gate.Sagas {
		return job.Errorf(job.Conflict, "schema_too_old",
			"saga blocks need cluster version %d, but the cluster has version %d", gate.Sagas, version).
			WithHint("upgrade all nodes, and retry the job once the cluster has raised its version")
	}
	if saga.Action != wire.SagaBegin || principal.CanInPartOf(access.Submit, s.namespace) {
		return nil
	}
	return s.compensationError(ctx, "the saga "+saga.Name, principal.Denied(access.Submit, access.Target{Namespace: s.namespace}))
}

// admitCompensation admits a compensation like a child, so that the cluster can start it without an agent. It drops
// the options that could merge the compensation into another job, delay it or let it expire.
func (s *Session) admitCompensation(
	ctx context.Context, principal access.Principal, parent *model.Job, saga *wire.StepSaga,
) (*command.Submit, error) {
	subject := "the compensation of step " + saga.Step
	sub, err := submission.Decode(rest.FieldPath{}, saga.Job)
	if err != nil {
		return nil, s.compensationError(ctx, subject, err)
	}

	template := sub.Template()
	template.Delay = 0
	template.ExpiresIn = 0
	dropStartConditions(&template.Spec)
	submit, err := s.admitJob(ctx, principal, budget.New(ctx, admission.MaxRequestCost), parent, admission.Compensation, &template)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		return nil, s.compensationError(ctx, subject, err)
	}

	dropStartConditions(&submit.Spec) // again, for the defaults of the job's type
	submit.Spec.Unset &^= model.OptionExpiry
	return submit, s.compensationError(ctx, subject, s.checkAwaitable(&submit.Spec))
}

func dropStartConditions(spec *model.Spec) {
	spec.Unique = nil
	spec.Debounce = nil
	spec.Collect = nil
	spec.IdempotencyKey = ""
	spec.RunAt = 0
	spec.ExpiresAt = 0
}

// compensationError is like childError. It returns nil if err is nil.
func (s *Session) compensationError(ctx context.Context, subject string, err error) error {
	cause, ok := errors.AsType[*job.Error](err)
	if !ok {
		return err
	}
	return s.describeRejection(ctx, subject, "compensations", cause)
}
