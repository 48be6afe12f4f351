package api

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// ScheduleDefinition is the body of PUT /v1/schedules/{name}. Expressions is required. You must
// also set either Template or Workflow.
type ScheduleDefinition struct {
	// Description is a human-readable description.
	Description string `json:"description,omitempty" maxLength:"1000"`
	// Expressions is when the schedule fires: cron expressions with 5 or 6 fields, macros such as @daily,
	// intervals such as @every 90s, or fixed times such as @at 2027-01-31T08:00:00Z. A time that matches
	// several expressions fires once.
	Expressions Expressions `json:"expressions"`
	// Timezone is the IANA time zone in which the expressions are evaluated.
	Timezone string `json:"timezone,omitempty" default:"UTC" example:"Europe/Berlin"`
	// No ticks are planned before this time.
	Start time.Time `json:"start,omitzero"`
	// No ticks are planned at or after this time.
	End time.Time `json:"end,omitzero"`
	// Dates and weekly time windows in which the schedule does not fire.
	Exclude []string `json:"exclude,omitempty" maxItems:"200" example:"12-24..12-26"`
	// Jitter is the upper bound of a pseudorandom delay added to each tick, at most 24h. A given tick always
	// gets the same delay.
	Jitter time.Duration `json:"jitter,omitzero"`
	// CatchUp is how to handle ticks that could not fire on time. You can pass just the policy name as a
	// string.
	CatchUp CatchUpConfig `json:"catch_up,omitzero"`
	// Overlap is how to handle a tick while earlier jobs of the schedule are unfinished. With 'allow' (the
	// default), the tick submits another job. With 'skip', the tick is skipped. With 'queue_one', one tick
	// waits for the earlier jobs to finish. With 'cancel_running', the earlier jobs are cancelled and then the
	// tick fires. Except with 'allow', retries, manual runs and backfills wait and run one at a time.
	Overlap job.OverlapPolicy `json:"overlap,omitempty"`
	// Template is the job that each tick submits. It accepts the same fields as POST /v1/jobs, except run_at,
	// expires_at, idempotency_key, debounce, collect, depends_on and batch. Required unless the workflow field
	// is set.
	Template ScheduleTemplate `json:"template,omitzero"`
	// Workflow is the workflow that each tick runs, instead of submitting a job.
	Workflow string `json:"workflow,omitempty"`
	// Input is the input for the workflow runs.
	Input job.JSON `json:"input,omitempty"`
	// RunAs is the identity that is responsible for the schedule's jobs and runs. The default is the identity
	// that last changed the definition. Only an administrator can name another identity.
	RunAs string `json:"run_as,omitempty" maxLength:"200"`
}

// CatchUpConfig selects which overdue ticks still fire. With the zero value, only the latest tick
// fires, and only if it is at most a day old.
type CatchUpConfig struct {
	// Policy is which overdue ticks fire. With 'last' (the default), only the latest tick fires. With 'none',
	// overdue ticks are skipped, but the latest tick still fires if it is at most a minute late. With 'all',
	// every tick fires in order.
	Policy job.CatchUpPolicy `json:"policy,omitempty"`
	// Window is how late a tick may be and still fire. The default is 24h.
	Window time.Duration `json:"window,omitzero"`
	// Max is the maximum number of overdue ticks to fire when the policy is 'all'. The latest ticks are
	// chosen.
	Max int `json:"max,omitempty" minimum:"1" maximum:"1000" default:"100"`
}

// Schedule is a schedule's definition and status.
type Schedule struct {
	job.Schedule
	// State is the schedule's state: active, paused or ended. A schedule has ended if it is not paused and has
	// no future or queued ticks.
	State string `json:"state" enum:"active,paused,ended"`
	// NextAt is the planned time of the next tick. Omitted if there are no more ticks or the schedule is
	// paused indefinitely.
	NextAt job.Time `json:"next_at,omitempty,omitzero"`
	// Overdue reports whether a tick should have been recorded by now. The health report gives the cause.
	Overdue bool `json:"overdue,omitempty"`
	// Failing is true if the schedule has failed since its last success, has missed its latest tick, or is overdue, hung or blocked.
	Failing bool `json:"failing,omitempty"`
	// Command is a one-line description of a job of a built-in type, such as its command line or its HTTP method
	// and URL. Omitted for other types and for workflows.
	Command string `json:"command,omitempty"`
	// Host is the host label, agent ID or agent name that the job template requires.
	// Omitted if the schedule is not tied to one host.
	Host string `json:"host,omitempty"`
	// LastDuration is the run time of the latest finished job or run that has one.
	LastDuration job.Duration `json:"last_duration,omitempty"`
	// Inherited names the fields of the template that the schedule does not set. They show the current defaults of the job type, or the options of its task.
	Inherited []string `json:"inherited,omitempty"`
	// Summary is a plain-English description of when the schedule fires.
	Summary string `json:"summary"`
	// Warnings about potentially surprising behavior of the schedule. Omitted in schedule lists.
	Warnings []string `json:"warnings,omitempty"`
	// The warning that explains why the schedule's job or run would be rejected, if any.
	Rejection string `json:"rejection,omitempty"`
}

// ScheduleList is a page of schedules, ordered by name.
type ScheduleList struct {
	Schedules []*Schedule `json:"schedules"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// MaintenanceResult is the result of pausing or resuming multiple schedules.
type MaintenanceResult struct {
	// Window is the name of the maintenance window. Omitted if there was no window to end.
	Window string `json:"window,omitempty"`
	// Schedules holds the names of the schedules for which the window starts or ends.
	Schedules []string `json:"schedules"`
	// Changed is the number of schedules that changed. Unlike the lists, it is the same for a resent request.
	Changed int `json:"changed"`
	// AlsoPaused holds the matching schedules that have other pauses, and so stay paused after the window.
	AlsoPaused []PausedSchedule `json:"also_paused,omitempty"`
	// Denied holds the names of the matching schedules that you may view but not change.
	Denied []string `json:"denied,omitempty"`
	// DryRun is true if this was a dry run and nothing was changed.
	DryRun bool `json:"dry_run,omitempty"`
}

// PausedSchedule lists the pauses of a schedule that a request left unchanged.
type PausedSchedule struct {
	// Name is the schedule's name.
	Name string `json:"name"`
	// Pauses holds the unchanged pauses, oldest first.
	Pauses []job.SchedulePause `json:"pauses"`
}

// ScheduleTimeline shows the last day and the next hours of a page of schedules.
type ScheduleTimeline struct {
	// Since is the start of the first slot.
	Since job.Time `json:"since"`
	// Now is the cluster's current time.
	Now job.Time `json:"now"`
	// Until is the end of the last slot.
	Until job.Time `json:"until"`
	// Step is the length of a slot.
	Step job.Duration `json:"step"`
	// Schedules holds one row for each schedule, ordered by name.
	Schedules []*TimelineRow `json:"schedules"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// TimelineRow is the timeline of one schedule.
type TimelineRow struct {
	// Name is the schedule's name.
	Name string `json:"name"`
	// NextAt is the planned time of the next tick, which may be after the end of the timeline.
	NextAt job.Time `json:"next_at,omitempty,omitzero"`
	// Before this time, the slots may lack ticks or results, usually because the tick history has been truncated.
	// Omitted if the row is complete.
	IncompleteBefore job.Time `json:"incomplete_before,omitempty,omitzero"`
	// Slots holds the slots that are not empty, oldest first.
	Slots []TimelineSlot `json:"slots"`
}

// TimelineSlot counts a schedule's ticks by their planned time, and its results by the time they finished.
// For a schedule that fires more than once a minute, the counts of ticks that have not fired are lower bounds.
type TimelineSlot struct {
	// At is the start of the slot.
	At job.Time `json:"at"`
	// Started is the number of jobs or runs that were created, including manual runs and backfills.
	Started int64 `json:"started,omitempty"`
	// Running is the number of those jobs or runs that have not finished.
	Running int64 `json:"running,omitempty"`
	// Completed is the number of jobs or runs that succeeded.
	Completed int64 `json:"completed,omitempty"`
	// Failed is the number of jobs or runs that failed, timed out, expired or were rejected.
	Failed int64 `json:"failed,omitempty"`
	// Skipped is the number of ticks that were skipped, usually by the overlap policy.
	Skipped int64 `json:"skipped,omitempty"`
	// Missed is the number of ticks that were too late to fire.
	Missed int64 `json:"missed,omitempty"`
	// Paused is the number of past or future ticks that fall within a pause.
	Paused int64 `json:"paused,omitempty"`
	// Unknown is the number of past ticks whose outcome has not been reported.
	Unknown int64 `json:"unknown,omitempty"`
	// Planned is the number of ticks that are expected to fire.
	Planned int64 `json:"planned,omitempty"`
	// Job is the ID of one of the slot's jobs, if any is known. If the slot has failures, it is one of them.
	Job job.ID `json:"job,omitempty"`
	// Run is like the job field, for a schedule that starts a workflow.
	Run job.ID `json:"run,omitempty"`
}

// SchedulePreviewRequest is the body of POST /v1/schedules/preview.
type SchedulePreviewRequest struct {
	ScheduleDefinition
	// Name is the name that the schedule will have. Hashed (H) expressions and jitter depend on it.
	Name string `json:"name,omitempty" maxLength:"200"`
	// N is the maximum number of ticks to return.
	N int `json:"n,omitempty" minimum:"1" maximum:"1000" default:"10"`
	// From is the time at which the preview starts. The default is now.
	From time.Time `json:"from,omitzero"`
}

// SchedulePreview shows when a schedule would fire.
type SchedulePreview struct {
	// Summary is a plain-English description of when the schedule would fire.
	Summary string `json:"summary"`
	// ExpandedExpressions holds the expressions, with month names, weekday names and hashed (H) values
	// replaced by numbers.
	ExpandedExpressions []string `json:"normalized"`
	// Warnings about potentially surprising behavior of the schedule.
	Warnings []string `json:"warnings"`
	// Next holds the upcoming ticks, in order. If there are fewer than requested, the schedule has no further
	// ticks.
	Next []PlannedTime `json:"next"`
}

// NextTicks lists the upcoming ticks of a schedule.
type NextTicks struct {
	// Next holds the upcoming ticks, in order. If there are fewer than requested, the schedule has no further
	// ticks.
	Next []PlannedTime `json:"next"`
	// Paused is true if the schedule is paused. If the pause has no end time, none of these ticks fire until
	// the schedule is resumed.
	Paused bool `json:"paused,omitempty"`
	// PausedUntil is when the pause ends automatically. Ticks up to this time are omitted.
	PausedUntil job.Time `json:"paused_until,omitempty,omitzero"`
}

// PlannedTime is one upcoming tick.
type PlannedTime struct {
	// PlannedAt is the time that the expressions specify. It also identifies the tick in the schedule's
	// history.
	PlannedAt job.Time `json:"planned_at"`
	// FiresAt is the time at which the tick fires, including jitter.
	FiresAt job.Time `json:"fires_at"`
	// Local is the planned time in the schedule's time zone.
	Local string `json:"local" example:"2027-03-28T03:00:00+02:00"`
	// Zone is the time zone abbreviation at the planned time.
	Zone string `json:"zone" example:"CEST"`
}

// Tick is one entry in a schedule's history.
type Tick struct {
	job.Tick
	// Late is the time between the tick's planned time and when it fired. This delay includes jitter.
	Late job.Duration `json:"late,omitempty"`
}

// TickList is a page of a schedule's history, newest first.
type TickList struct {
	Ticks []*Tick `json:"ticks"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// BackfillRequest selects the past time range for which a backfill creates jobs.
type BackfillRequest struct {
	// From is the start of the range, inclusive.
	From time.Time `json:"from"`
	// To is the end of the range, exclusive. The default is now, and it cannot be in the future.
	To time.Time `json:"to,omitzero"`
	// Reason is the reason for the backfill.
	Reason string `json:"reason,omitempty" maxLength:"500"`
	// Count the ticks without submitting jobs.
	DryRun bool `json:"dry_run,omitempty"`
}

// BackfillResult is the response to a backfill.
type BackfillResult struct {
	// Count is the number of planned times in the range.
	Count int `json:"count"`
	// First is the first planned time in the range.
	First job.Time `json:"first,omitempty,omitzero"`
	// Last is the last planned time in the range.
	Last job.Time `json:"last,omitempty,omitzero"`
	// Jobs holds the IDs of the submitted jobs, ordered by planned time. If workflow is set, these are the IDs
	// of runs.
	Jobs []job.ID `json:"jobs"`
	// Workflow is the workflow that the schedule starts. Absent if the schedule submits jobs.
	Workflow string `json:"workflow,omitempty"`
	// DryRun is true if this was a dry run and no jobs were submitted.
	DryRun bool `json:"dry_run,omitempty"`
}

// Expressions are the cron expressions, intervals and fixed times of a schedule.
type Expressions []string
