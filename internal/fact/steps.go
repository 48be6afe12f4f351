package fact

import "github.com/orrery-io/orrery/api/job"

// Rejections that concern durable steps and children.
var (
	ChildCountChanged   = define("child_count_changed", "step", "recorded", "count").rejects(job.Conflict, "step_changed")
	ChildInputNotStored = define("child_input_not_stored", "index", "step", "job").rejects(job.Conflict, CodeNeedsStep)
	ChildSharesKey      = define("child_shares_key", "key").rejects(job.Invalid, "invalid_child")
	ChildrenTooDeep     = define("children_too_deep", "limit").rejects(job.TooLarge, "children_too_deep")
	DuplicateOfCaller   = define("duplicate_of_caller", "job").rejects(job.Conflict, "duplicate_of_caller")
	HistoryTooLarge     = define("history_too_large", "mebibytes").rejects(job.TooLarge, "history_too_large")
	SignalToFinishedJob = define("signal_to_finished_job", "job", "state").rejects(job.Conflict, "wrong_state")
	SignalsTooLarge     = define("signals_too_large", "bytes", "limit").rejects(job.TooLarge, "signals_too_large")
	StepKindChanged     = define("step_kind_changed", "step", "recorded", "kind").rejects(job.Conflict, "step_changed")
	TooManyChildren     = define("too_many_children", "limit").rejects(job.TooLarge, "too_many_children")
	TooManyDescendants  = define("too_many_descendants", "root", "limit").rejects(job.TooLarge, "too_many_children")
	TooManyPendingSteps = define("too_many_pending_steps", "limit").rejects(job.TooLarge, "too_many_steps")
	TooManySignals      = define("too_many_signals", "job", "limit").rejects(job.TooLarge, "too_many_signals")
	TooManySteps        = define("too_many_steps", "limit").rejects(job.TooLarge, "too_many_steps")
)

// Other facts about durable steps and children.
var (
	ChildFinished        = define("child_finished", "state")
	ChildOutputOmitted   = define("child_output_omitted")
	ChildResultDiscarded = define("child_result_discarded", "reason")
	ChildRunCancelled    = define("child_run_cancelled")
	ChildRunRetrying     = define("child_run_retrying")
	ChildrenStopping     = define("children_stopping")
	ChildrenTimedOut     = define("children_timed_out", "unfinished", "count")
	CleanupSkipped       = define("cleanup_skipped", "step")
	CleanupTimedOut      = define("cleanup_timed_out", "timeout")
	ContinueDenied       = define("continue_denied", "cause")
	JobCancelled         = define("job_cancelled")
	KeysReleased         = define("keys_released")
	NoSignal             = define("no_signal")
	ParentContinued      = define("parent_continued", "parent")
	ParentFinished       = define("parent_finished", "parent", "state")
	ParentHistoryFull    = define("parent_history_full", "parent")
	ParentRetried        = define("parent_retried", "parent")
	ParentStepFailed     = define("parent_step_failed", "kind", "parent", "step")
	RaceLost             = define("race_lost", "step", "job")
)
