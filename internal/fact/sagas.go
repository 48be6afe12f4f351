package fact

import "github.com/orrery-io/orrery/api/job"

// Rejections that concern saga blocks.
var (
	ChildRolledBack       = define("child_rolled_back", "child", "step", "job").rejects(job.Conflict, CodeNeedsStep)
	ChildUndecided        = define("child_undecided", "child", "step", "job").rejects(job.Conflict, "rollback_owed")
	CompensationsTooLarge = define("compensations_too_large", "mebibytes").rejects(job.TooLarge, "saga_too_large")
	ContinueInSaga        = define("continue_in_saga", "saga").rejects(job.Conflict, "saga_unfinished")
	JobRollingBack        = define("job_rolling_back", "job").rejects(job.Conflict, "wrong_state")
	NothingToRollBack     = define("nothing_to_roll_back", "job", "state").rejects(job.Conflict, "nothing_to_roll_back")
	RetryAfterRollback    = define("retry_after_rollback", "job", "saga", "step").rejects(job.Conflict, CodeNeedsStep)
	RetryDuringRollback   = define("retry_during_rollback", "job").rejects(job.Conflict, "rollback_owed")
	RetryRepeatsSagaStep  = define("retry_repeats_saga_step", "job", "step").rejects(job.Conflict, "rollback_owed")
	RollbackOwed          = define("rollback_owed", "job", "steps").rejects(job.Conflict, "rollback_owed")
	SagaRolledBack        = define("saga_rolled_back", "saga").rejects(job.Conflict, "saga_rolled_back")
	TooManySagaSteps      = define("too_many_saga_steps", "limit").rejects(job.TooLarge, "saga_too_large")
)

// Other facts about saga blocks.
var (
	CompensationFailed  = define("compensation_failed", "step", "child", "error", "owed")
	CompensationMissing = define("compensation_missing", "step")
	ParentRollingBack   = define("parent_rolling_back", "parent")
	SagaMayHaveEnded    = define("saga_may_have_ended", "step")
	SagaNotLeft         = define("saga_not_left")
	SagaUndecided       = define("saga_undecided", "reason", "owed", "error")
	StepOutcomeUnknown  = define("step_outcome_unknown", "step")
	StepUndone          = define("step_undone", "step")
)
