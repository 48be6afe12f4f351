package admission

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// maxRejectionBytes limits the error of a rejected failure handler, which may quote the payload.
const maxRejectionBytes = 1000

// AdmitFailureHandler returns the command that creates the handler for the oldest unhandled failure of j.
// No client is waiting to be told of a rejection, so the command stores a rejected handler as a failed job.
// Such a job has not passed validation, and can never be retried.
//
// The handler is admitted with every permission, and the state machine checks those of j's creator later.
// A handler that is denied there also fails. But it has passed admission, so its spec is complete, including
// the limits of its job type, and it is safe to retry.
func (a *Admitter) AdmitFailureHandler(j *model.Job, now job.Time) *command.CreateFailureHandler {
	create := &command.CreateFailureHandler{Job: j.ID, FailureRev: j.Relations.UnhandledFailures[0].Rev}
	defaults := a.typeDefaults(j.Namespace, j.OnFailure)
	template := model.FailureHandlerTemplate(j, defaults)

	if submit, rejection := a.admitFailureHandler(j, template, now); rejection == nil {
		create.Spec = submit.Spec
		create.Spec.InheritFairnessKey(j)
		model.ResolveRelativeTimes(&create.Spec, now, submit.Delay, submit.ExpiresIn)
	} else {
		// There is no admitted spec, so build one from the template. Apply the default queue of the handler's
		// type, so that the failed job appears where the handler would have run, to those who may view that queue.
		create.Spec = template.Spec
		model.NormalizeSpec(&create.Spec)
		model.ApplyDefaults(a.jobTypeOrEmpty(j.Namespace, template).Defaults, &create.Spec, model.FieldQueue)
		create.Rejection = &job.Failure{Kind: rejection.Code, Message: fact.Truncate(rejection.Error(), maxRejectionBytes)}
	}

	create.Spec.CreatedBy = j.CreatedBy
	return create
}

func (a *Admitter) admitFailureHandler(failed *model.Job, template *model.Template, now job.Time) (*command.Submit, *Rejection) {
	const attempts = model.FieldMaxAttempts
	a = a.For(FailureHandler)
	typ := a.jobTypeOrEmpty(failed.Namespace, template)

	// The template's attempts are only a default, which the task can replace.
	open := *template
	open.OmittedFields |= attempts
	current := a.withCurrentTask(failed.Namespace, typ, &open)
	current.OmittedFields = template.OmittedFields
	submit, rejection := a.admitWithTask(access.Local(), failed.Namespace, typ, &current, now)
	if rejection != nil && rejection.suspects()&current.WithTask(typ.Defaults).FromTask != 0 {
		// A rejected handler can never be retried. One that fails its hand-back can, after the task is corrected.
		current.Task = nil
		submit, rejection = a.admitWithTask(access.Local(), failed.Namespace, typ, &current, now)
	}
	if rejection != nil {
		return nil, rejection
	}

	spec := &submit.Spec
	spec.Unset |= model.UnsetOptions(&open, typ.Defaults) & model.OptionSet(attempts) &^ spec.FromTask
	if spec.FromTask&model.OptionConcurrency != 0 { // the handler may displace only what its creator may
		scope := access.Resolve(a.jobTypes, failed.CreatedBy).DisplacementScope(failed.Namespace, spec, typ.Defaults)
		spec.DisplacementScope = current.ScopeOfJob(scope, spec)
	}
	return submit, nil
}
