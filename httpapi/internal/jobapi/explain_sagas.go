package jobapi

import (
	"context"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// explainRollback explains a job that is rolling back, and the child that it waits for.
func (h *Handler) explainRollback(ctx context.Context, viewer access.Principal, e *Explainer, j *model.Job, now job.Time) {
	sagas := j.Sagas()
	then := "its handler continues"
	if state := sagas.Rollback.State; state != job.Pending {
		then = "its state becomes " + state.String()
	}
	e.addReason(api.ReasonStopping, "the job is rolling back its saga, and then %s%s", then, describeOwed(sagas))

	for _, step := range sagas.Steps {
		if step.UnfinishedChildren > 0 && sagas.Covers(step.Saga) {
			e.addReason(api.ReasonChildren, "the rollback waits for the children of step %q to stop", step.Name)
			e.addNextStep("%s shows those children", job.ActionShowJob.On(j.ID))
		}
	}
	h.explainChildSteps(ctx, viewer, e, j, now)
	e.suggestJobAction(j, job.ActionForceCancelJob, "stops the job without finishing the rollback")
}

// describeOwed returns a suffix that lists the steps that a rollback has yet to undo.
func describeOwed(sagas job.Sagas) string {
	if owed := sagas.Owed(); len(owed) > 0 {
		return "; not yet undone: " + strings.Join(owed, ", ")
	}
	return ""
}

// explainSagaSteps names the steps of a job's sagas, unless explainFinishedSaga has quoted an error that does.
func (e *Explainer) explainSagaSteps(j *model.Job) {
	outcome := wording.SagaOutcome(j.Sagas())
	if outcome == "" || j.OwesRollback() {
		return
	}

	e.addReason(api.ReasonSaga, "the steps of the job's saga: %s", outcome)
	if j.CancelReason != "" {
		e.addReason(api.ReasonSaga, "cancellation reason: %s", j.CancelReason)
	}
}

// explainFinishedSaga explains what a finished job has rolled back, or still owes. It reports whether the job can only
// resume its rollback.
func (e *Explainer) explainFinishedSaga(j *model.Job) (resumesRollback bool) {
	sagas := j.Sagas()
	for _, saga := range sagas.RolledBack {
		if len(saga.Undone) > 0 {
			e.addReason(api.ReasonFailure, "the saga %q was rolled back", saga.Name)
		}
	}

	switch {
	case !j.InSaga():
	case !j.OwesRollback():
		e.addReason(api.ReasonFailure, "the forced cancellation skipped the rollback of the job's saga%s", describeOwed(sagas))
		e.suggestJobAction(j, job.ActionRollBackJob, "runs the remaining compensations")
	case j.ResumesRollback():
		e.addReason(api.ReasonFailure, "%s", j.Error.Message)
		e.addNextStep("after you have fixed the cause, %s resumes the rollback at that compensation", job.ActionRollBackJob.On(j.ID))
	default:
		e.addReason(api.ReasonFailure, "the saga is undecided: %s", j.Error.Message)
		e.suggestJobAction(j, job.ActionRollBackJob, "runs the stored compensations, and leaves the work of the other steps in place")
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
