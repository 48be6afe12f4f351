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
// Nobody waits for an answer, so the command stores a rejected handler as a failed job.
//
// The state machine checks the permissions. A denied handler thus has all of its limits, and can be retried.
func (a *Admitter) AdmitFailureHandler(j *model.Job, now job.Time) *command.CreateFailureHandler {
	create := &command.CreateFailureHandler{Job: j.ID, FailureRev: j.Relations.UnhandledFailures[0].Rev}
	template := model.FailureHandlerTemplate(j, a.typeDefaults(j.Namespace, j.OnFailure))

	submit, rejection := a.AdmitJob(access.Local(), j.Namespace, template, now)
	if j.UnvalidatedInput {
		rejection = newRejection(CodeInvalidPayload,
			fieldError("/payload", "was reported by an agent, and the job does not match its schedule"))
	}

	if rejection == nil {
		create.Spec = submit.Spec
	} else {
		// Whoever may view the handler's own queue should find the rejection there.
		create.Spec = template.Spec
		model.NormalizeSpec(&create.Spec)
		model.ApplyDefaults(a.jobTypeOrEmpty(j.Namespace, template).Defaults, &create.Spec, model.FieldQueue)
		create.Rejection = &job.Failure{Kind: rejection.Code, Message: fact.Truncate(rejection.Error(), maxRejectionBytes)}
	}

	create.Spec.CreatedBy = j.CreatedBy
	return create
}
