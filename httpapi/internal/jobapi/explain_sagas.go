package jobapi

import (
	"context"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

// explainRollback explains a job that is rolling back, and the child that it waits for.
func (h *Handler) explainRollback(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job, now job.Time) {
	sagas := j.Sagas()
	then := "its handler continues"
	if state := sagas.Rollback.State; state != job.Pending {
		then = "its state becomes " + state.String()
	}
	e.addReason(api.ReasonStopping, "the job is rolling back its saga, and then %s%s", then, describeUndoing(sagas))

	for _, step := range sagas.Steps {
		if step.UnfinishedChildren > 0 && sagas.Covers(step.Saga) {
			e.addReason(api.ReasonChildren, "the rollback waits for the children of step %q to stop", step.Name)
			e.addNextStep("%s shows those children", job.ActionShowJob.On(j.ID))
		}
	}
	h.explainChildSteps(ctx, viewer, e, j, now)
	e.suggestJobAction(j, job.ActionForceCancelJob, "stops the job without finishing the rollback")
}

// describeUndoing returns a suffix that lists what a rollback has undone and still owes.
func describeUndoing(sagas job.Sagas) (text string) {
	if undone := sagas.Undone(); len(undone) > 0 {
		text += "; undone: " + strings.Join(undone, ", ")
	}
	if owed := sagas.Owed(); len(owed) > 0 {
		text += "; not yet undone: " + strings.Join(owed, ", ")
	}
	return text
}

// explainFinishedSaga explains what a finished job has undone, or still owes. It reports whether the job can only
// resume its rollback.
func (e *Explainer) explainFinishedSaga(j *model.Job) (resumesRollback bool) {
	sagas := j.Sagas()
	for _, saga := range sagas.RolledBack {
		if len(saga.Undone) > 0 {
			e.addReason(api.ReasonFailure, "the saga %q was rolled back; undone: %s", saga.Name, strings.Join(saga.Undone, ", "))
		}
	}

	switch {
	case !j.InSaga():
	case !j.OwesRollback():
		e.addReason(api.ReasonFailure, "the forced cancellation skipped the rollback of the job's saga%s", describeUndoing(sagas))
		e.suggestJobAction(j, job.ActionRollBackJob, "runs the remaining compensations")
	case j.ResumesRollback():
		e.addReason(api.ReasonFailure, "%s", j.Error.Message)
		e.addNextStep("after you have fixed the cause, %s resumes the rollback at that compensation", job.ActionRollBackJob.On(j.ID))
	default:
		e.addReason(api.ReasonFailure, "the saga is undecided: %s", j.Error.Message)
		e.suggestJobAction(j, job.ActionRollBackJob, "runs the stored compensations, as if no other step had had an effect")
	}
	return j.ResumesRollback()
}

// explainSagaCancellation explains a cancellation that waits for the handler.
func (e *Explainer) explainSagaCancellation(j *model.Job) {
	if j.Sagas().CancelRequested && !j.IsRollingBack() {
		e.addReason(api.ReasonStopping, "the job was cancelled, and rolls back its saga once its handler has finished the running steps")
		e.suggestJobAction(j, job.ActionForceCancelJob, "stops the job now, without a rollback")
	}
}
