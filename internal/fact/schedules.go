package fact

import "github.com/orrery-io/orrery/api/job"

// Rejections that concern schedules and ticks.
var (
	BackfillNotUnique         = define("backfill_not_unique", "schedule").rejects(job.Conflict, "not_unique")
	ScheduleBacklogFull       = define("schedule_backlog_full", "schedule", "count", "limit").rejects(job.Conflict, "jobs_open")
	ScheduleDeletedBeforeTurn = define("schedule_deleted_before_turn", "schedule")
	ScheduleHasBacklog        = define("schedule_has_backlog", "schedule", "count").rejects(job.Conflict, "jobs_open")
	ScheduleHasOpenJobs       = define("schedule_has_open_jobs", "schedule", "count").rejects(job.Conflict, "jobs_open")
	ScheduleNotFound          = define("schedule_not_found").rejects(job.NotFound, "schedule_not_found")
	ScheduleRerouted          = define("schedule_rerouted", "schedule")
	TickDecided               = define("tick_decided", "schedule", "cursor").rejects(job.Conflict, "tick_decided")
	TickOutOfOrder            = define("tick_out_of_order", "schedule", "planned").rejects(job.Conflict, "tick_out_of_order")
	TooManyWindows            = define("too_many_windows", "schedule", "limit").rejects(job.Conflict, "too_many_windows")
	UnknownTickAction         = define("unknown_tick_action", "action").rejects(job.Invalid, "unknown_action")
)

// Other facts about schedules and ticks.
var (
	DuplicateTick          = define("duplicate_tick", "job")
	PausedWhileQueued      = define("paused_while_queued")
	PreviousJobsFinished   = define("previous_jobs_finished")
	ScheduleIdentityDenied = define("schedule_identity_denied", "cause")
	ScheduleRewound        = define("schedule_rewound")
	TargetChanged          = define("target_changed")
	TickCount              = define("tick_count", "count", "more")
	TickProcessedEarly     = define("tick_processed_early")
	TickReplaced           = define("tick_replaced")
	TickMayHaveRun         = define("tick_may_have_run")
	TimingChanged          = define("timing_changed")
	TimingChangedInPause   = define("timing_changed_in_pause")
	UnfiredTicks           = define("unfired_ticks", "action", "planned", "through", "count", "reason")
)
