package wording

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
)

const reversalHint = "if the handler has reversed earlier work, as with a refund, pass the first reversed step to --from; otherwise "

var retriesCatalog = map[*fact.Code]message{
	fact.DependencyDeleted: {
		text:    "the job needs job {dependency}, which was deleted; to run it anyway, use {0}",
		actions: []action{command(job.ActionRetryJob, "{job}")},
	},
	fact.BulkRetryNeedsStep: {
		text:    "the job needs --from or --only; {0} names the step",
		actions: []action{command(job.ActionExplainJob, "{job}")},
	},
	fact.ChildCleaningUp: {
		text:    "job {child}, a child in step {step|quote} of job {job}, is still cleaning up",
		hint:    "wait for it with {0}",
		actions: []action{command(job.ActionWaitForJob, "{child}")},
	},
	fact.ChildDeleted: {
		text:    "child {child} in step {step|quote} of job {job} has been deleted, and a new child would repeat its completed steps",
		hint:    "to repeat them, run {0}",
		actions: []action{command(job.ActionRetryJobOnly, "{job}", "step")},
	},
	fact.ChildDiverged: {
		text:    "job {job} has not diverged, but its child, job {child}, has",
		hint:    "run {0}",
		actions: []action{command(job.ActionRetryJobRecorded, "{child}")},
	},
	fact.ChildRunFinal: {
		text:    "run {run} in step {step|quote} of job {job} cannot be resumed after its rollback or termination, and a new run would repeat its completed steps",
		hint:    "to start a new run, run {0}",
		actions: []action{command(job.ActionRetryJobOnly, "{job}", "step")},
	},
	fact.ChildRunIncomplete: {
		text:    "run {run} in step {step|quote} of job {job} did not complete, and a new run would repeat its completed steps",
		hint:    "first resume it with {1}, or start a new run with {0}",
		actions: []action{command(job.ActionRetryJobOnly, "{job}", "step"), command(job.ActionRetryRun, "{run}")},
	},
	fact.FailureHandled: {
		text:    "job {job} ran more steps after step {step|quote} failed, so this retry would end with the same error",
		hint:    reversalHint + "{1} keeps all completed work, and {0} repeats it from that step on",
		actions: []action{command(job.ActionRetryJobFrom, "{job}", "step"), command(job.ActionRetryJobOnly, "{job}", "step")},
	},
	fact.OnlyAfterCancellation: {
		text:    "job {job} was cancelled at step {step|quote}, so the later steps cannot be kept",
		hint:    reversalHint + "run {0}",
		actions: []action{command(job.ActionRetryJobFrom, "{job}", "step")},
	},
	fact.OnlyAfterSignal: {
		text:    "job {job} received a signal after step {step|quote}, so the later steps cannot be kept",
		hint:    reversalHint + "run {0}",
		actions: []action{command(job.ActionRetryJobFrom, "{job}", "step")},
	},
	fact.ParentNotResumable: {
		text: "job {job} cannot be retried because its parent, job {parent}, has not failed or no longer needs it",
		hint: "submit a new job",
	},
	fact.RetryCancelledAgain: {
		text:    "job {job} was cancelled at step {step|quote}, so it would only be cancelled again",
		hint:    reversalHint + "run {0}",
		actions: []action{command(job.ActionRetryJobFrom, "{job}", "step")},
	},
	fact.RetryFromAndOnly: {text: "a retry cannot have both from and only"},
	fact.RetrySkipsStep: {
		text:    "job {job} ran step {step|quote} before it failed outside any step, and its handler now skips that step",
		hint:    reversalHint + "run {0}",
		actions: []action{command(job.ActionRetryJobFrom, "{job}", "step")},
	},
	fact.StepCompleted: {
		text:    "step {step|quote} of job {job} has completed, and later steps may depend on its result",
		hint:    "to repeat them too, run {0}",
		actions: []action{command(job.ActionRetryJobFrom, "{job}", "step")},
	},
	fact.UnknownStep: {
		text:    "job {job} has no step named {step|quote}",
		hint:    "{0} lists its steps",
		actions: []action{command(job.ActionShowJob, "{job}")},
	},
}
