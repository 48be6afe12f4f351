package wording

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

var sagasCatalog = map[*fact.Code]message{
	fact.ChildRolledBack: {
		text:    "job {child}, a child in step {step|quote} of job {job}, has rolled back its saga and cannot be resumed",
		hint:    "to start a new child, run {0}",
		actions: []action{command(job.ActionRetryJobFrom, "{job}", "step")},
	},
	fact.ChildUndecided: {
		text:    "job {child}, a child in step {step|quote} of job {job}, has an unfinished saga, whose work a new child would repeat",
		hint:    "first undo that work with {0}",
		actions: []action{command(job.ActionRollBackJob, "{child}")},
	},
	fact.CompensationFailed:    {text: "the rollback stopped at step {step|quote}, because its compensation, job {child}, did not complete: {error}; not yet undone: {owed}"},
	fact.CompensationMissing:   {text: "step {step|quote} has done work, but its compensation is not stored, so a rollback will not undo it"},
	fact.CompensationsTooLarge: {text: "the compensations of the job's unfinished sagas would exceed the compensations_size limit of {mebibytes} MiB; pass them IDs instead of data"},
	fact.ContinueInSaga:        {text: "the job cannot continue as new inside the saga {saga|quote}; continue after the block"},
	fact.JobRollingBack: {
		text:    "job {job} is rolling back its saga",
		hint:    "wait for it with {0}",
		actions: []action{command(job.ActionWaitForJob, "{job}")},
	},
	fact.NothingToRollBack: {
		text:    "job {job} has no undecided saga or stopped rollback (state: {state})",
		hint:    "an unfinished job rolls back its saga when you cancel it with {0}",
		actions: []action{command(job.ActionCancelJob, "{job}")},
	},
	fact.ParentRollingBack: {text: "its parent, job {parent}, is rolling back"},
	fact.RetryAfterRollback: {
		text:    "job {job} has rolled back the saga {saga|quote}, so the saga cannot continue",
		hint:    "to run the whole saga again, use {0}",
		actions: []action{command(job.ActionRetryJobFrom, "{job}", "step")},
	},
	fact.RetryDuringRollback: {
		text:    "job {job} must finish its rollback first",
		hint:    "resume the rollback with {0}",
		actions: []action{command(job.ActionRollBackJob, "{job}")},
	},
	fact.RetryRepeatsSagaStep: {
		text:    "the retry would repeat step {step|quote} of job {job}, which has not been undone",
		hint:    "first undo the saga with {0}",
		actions: []action{command(job.ActionRollBackJob, "{job}")},
	},
	fact.RollbackOwed: {
		text:    "job {job} has an unfinished saga<, and deleting it would discard the compensations of these steps: {steps}>",
		hint:    "run them with {0}, or delete the job anyway with {1}",
		actions: []action{command(job.ActionRollBackJob, "{job}"), command(job.ActionForceDeleteJob, "{job}")},
	},
	fact.SagaMayHaveEnded:   {text: "step {step|quote} completed, and may have been the last step of its saga"},
	fact.SagaNotLeft:        {text: "the handler ended without finishing its saga, and no error left the block"},
	fact.SagaRolledBack:     {text: "the saga {saga|quote} has been rolled back, but the handler no longer fails in it; raise the error in a step, so that every attempt receives it"},
	fact.SagaUndecided:      {text: "nothing was rolled back, because {reason}<; not undone: {owed}><; the job's error: {error}>"},
	fact.StepOutcomeUnknown: {text: "step {step|quote} may have done its work"},
	fact.StepUndone:         {text: "step {step|quote} was undone"},
	fact.TooManySagaSteps:   {text: "the job's unfinished sagas have reached the saga_steps limit of {limit}; use map, or run parts of the saga in child jobs"},
}
