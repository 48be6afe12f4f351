package fact

import "github.com/orrery-io/orrery/api/job"

// Rejections that concern retries of jobs with durable steps.
var (
	ChildCleaningUp       = define("child_cleaning_up", "child", "step", "job").rejects(job.Conflict, CodeNeedsStep)
	ChildDeleted          = define("child_deleted", "child", "step", "job").rejects(job.Conflict, CodeNeedsStep)
	ChildDiverged         = define("child_diverged", "job", "child").rejects(job.Conflict, "child_diverged")
	ChildRunFinal         = define("child_run_final", "run", "step", "job").rejects(job.Conflict, CodeNeedsStep)
	ChildRunIncomplete    = define("child_run_incomplete", "run", "step", "job").rejects(job.Conflict, CodeNeedsStep)
	FailureHandled        = define("failure_handled", "job", "step").rejects(job.Conflict, CodeNeedsStep)
	OnlyAfterCancellation = define("only_after_cancellation", "job", "step").rejects(job.Conflict, CodeNeedsStep)
	OnlyAfterSignal       = define("only_after_signal", "job", "step").rejects(job.Conflict, CodeNeedsStep)
	ParentNotResumable    = define("parent_not_resumable", "job", "parent").rejects(job.Conflict, "job_owned_by_parent")
	RetryCancelledAgain   = define("retry_cancelled_again", "job", "step").rejects(job.Conflict, CodeNeedsStep)
	RetryFromAndOnly      = define("retry_from_and_only").rejects(job.Invalid, "invalid_value")
	RetrySkipsStep        = define("retry_skips_step", "job", "step").rejects(job.Conflict, CodeNeedsStep)
	StepCompleted         = define("step_completed", "step", "job").rejects(job.Conflict, "step_completed")
	UnknownStep           = define("unknown_step", "job", "step").rejects(job.Invalid, "unknown_step")
)

// Other facts about retries of jobs with durable steps.
var (
	BulkRetryNeedsStep = define("bulk_retry_needs_step", "cause", "job")
	DependencyDeleted  = define("dependency_deleted", "job", "dependency").rejects(job.Conflict, "dependency_deleted")
)
