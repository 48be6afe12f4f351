package api

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// ScheduleDefinition is the body of PUT /v1/schedules/{name}. Expressions is required. You must
// also set either Template or Workflow.
type ScheduleDefinition struct {
	Description string            `json:"description,omitempty" doc:"A human-readable description." maxLength:"1000"`
	Expressions Expressions       `json:"expressions" doc:"When the schedule fires: cron expressions with 5 or 6 fields, macros such as @daily, intervals such as @every 90s, or fixed times such as @at 2027-01-31T08:00:00Z. A time that matches several expressions fires once."`
	Timezone    string            `json:"timezone,omitempty" doc:"The IANA time zone in which the expressions are evaluated." default:"UTC" example:"Europe/Berlin"`
	Start       time.Time         `json:"start,omitzero" doc:"No ticks are planned before this time."`
	End         time.Time         `json:"end,omitzero" doc:"No ticks are planned at or after this time."`
	Exclude     []string          `json:"exclude,omitempty" doc:"Dates and weekly time windows in which the schedule does not fire." maxItems:"200" example:"12-24..12-26"`
	Jitter      time.Duration     `json:"jitter,omitzero" doc:"The upper bound of a pseudorandom delay added to each tick, at most 24h. A given tick always gets the same delay."`
	CatchUp     CatchUpConfig     `json:"catch_up,omitzero" doc:"How to handle ticks that could not fire on time. You can pass just the policy name as a string."`
	Overlap     job.OverlapPolicy `json:"overlap,omitempty" doc:"How to handle a tick while earlier jobs of the schedule are unfinished. With 'allow' (the default), the tick submits another job. With 'skip', the tick is skipped. With 'queue_one', one tick waits for the earlier jobs to finish. With 'cancel_running', the earlier jobs are cancelled and then the tick fires."`
	Template    ScheduleTemplate  `json:"template,omitzero" doc:"The job that each tick submits. It accepts the same fields as POST /v1/jobs, except run_at, expires_at, idempotency_key, debounce, collect, depends_on and batch. Required unless the workflow field is set."`
	Workflow    string            `json:"workflow,omitempty" doc:"The workflow that each tick runs, instead of submitting a job."`
	Input       job.JSON          `json:"input,omitempty" doc:"The input for the workflow runs."`
	Agent       string            `json:"agent,omitempty" doc:"The ID of an agent that runs the schedule locally. The agent stores the schedule on disk, executes its ticks even while disconnected, and reports them afterward. This field cannot be changed later."`
	RunAs       string            `json:"run_as,omitempty" doc:"The identity that is responsible for the schedule's jobs and runs. The default is the identity that last changed the definition. Only an administrator can name another identity." maxLength:"200"`
}

// CatchUpConfig selects which overdue ticks still fire. With the zero value, only the latest tick
// fires, and only if it is at most a day old.
type CatchUpConfig struct {
	Policy job.CatchUpPolicy `json:"policy,omitempty" doc:"Which overdue ticks fire. With 'last' (the default), only the latest tick fires. With 'none', overdue ticks are skipped, but the latest tick still fires if it is at most a minute late. With 'all', every tick fires in order."`
	Window time.Duration     `json:"window,omitzero" doc:"How late a tick may be and still fire. The default is 24h."`
	Max    int               `json:"max,omitempty" doc:"The maximum number of overdue ticks to fire when the policy is 'all'. The latest ticks are chosen." minimum:"1" maximum:"1000" default:"100"`
}

// Schedule is a schedule's definition and status.
type Schedule struct {
	job.Schedule
	State    string   `json:"state" doc:"The schedule's state: active, paused or ended. A schedule has ended if it is not paused and has no future or queued ticks." enum:"active,paused,ended"`
	NextAt   job.Time `json:"next_at,omitempty,omitzero" doc:"The planned time of the next tick. Absent if there is none or the schedule is paused indefinitely."`
	Overdue  bool     `json:"overdue,omitempty" doc:"Whether a tick should have been recorded by now, for example by the agent of a local schedule. The health report gives the cause."`
	Summary  string   `json:"summary" doc:"A plain-English description of when the schedule fires."`
	Warnings []string `json:"warnings,omitempty" doc:"Warnings about potentially surprising behavior of the schedule. Omitted in schedule lists."`
}

// ScheduleList is a page of schedules, ordered by name.
type ScheduleList struct {
	Schedules  []*Schedule `json:"schedules"`
	NextCursor string      `json:"next_cursor,omitempty" doc:"Pass this value as the cursor parameter to get the next page. Absent on the last page."`
}

// SchedulePreviewRequest is the body of POST /v1/schedules/preview.
type SchedulePreviewRequest struct {
	ScheduleDefinition
	Name string    `json:"name,omitempty" doc:"The name that the schedule will have. Hashed (H) expressions and jitter depend on it." maxLength:"200"`
	N    int       `json:"n,omitempty" doc:"The maximum number of ticks to return." minimum:"1" maximum:"1000" default:"10"`
	From time.Time `json:"from,omitzero" doc:"The time at which the preview starts. The default is now."`
}

// SchedulePreview shows when a schedule would fire.
type SchedulePreview struct {
	Summary             string        `json:"summary" doc:"A plain-English description of when the schedule would fire."`
	ExpandedExpressions []string      `json:"normalized" doc:"The expressions, with month names, weekday names and hashed (H) values replaced by numbers."`
	Warnings            []string      `json:"warnings" doc:"Warnings about potentially surprising behavior of the schedule."`
	Next                []PlannedTime `json:"next" doc:"The upcoming ticks, in order. If there are fewer than requested, the schedule has no further ticks."`
}

// NextTicks lists the upcoming ticks of a schedule.
type NextTicks struct {
	Next        []PlannedTime `json:"next" doc:"The upcoming ticks, in order. If there are fewer than requested, the schedule has no further ticks."`
	Paused      bool          `json:"paused,omitempty" doc:"True if the schedule is paused. If the pause has no end time, none of these ticks fire until the schedule is resumed."`
	PausedUntil job.Time      `json:"paused_until,omitempty,omitzero" doc:"When the pause ends automatically. Ticks up to this time are omitted."`
}

// PlannedTime is one upcoming tick.
type PlannedTime struct {
	PlannedAt job.Time `json:"planned_at" doc:"The time that the expressions specify. It also identifies the tick in the schedule's history."`
	FiresAt   job.Time `json:"fires_at" doc:"The time at which the tick fires, including jitter."`
	Local     string   `json:"local" doc:"The planned time in the schedule's time zone." example:"2027-03-28T03:00:00+02:00"`
	Zone      string   `json:"zone" doc:"The time zone abbreviation at the planned time." example:"CEST"`
}

// Tick is one entry in a schedule's history.
type Tick struct {
	job.Tick
	Late job.Duration `json:"late,omitempty" doc:"The time between the tick's planned time and when it fired. This delay includes jitter."`
}

// TickList is a page of a schedule's history, newest first.
type TickList struct {
	Ticks      []*Tick `json:"ticks"`
	NextCursor string  `json:"next_cursor,omitempty" doc:"Pass this value as the cursor parameter to get the next page. Absent on the last page."`
}

// BackfillRequest selects the past time range for which a backfill creates jobs.
type BackfillRequest struct {
	From   time.Time `json:"from" doc:"The start of the range, inclusive."`
	To     time.Time `json:"to,omitzero" doc:"The end of the range, exclusive. The default is now, and it cannot be in the future."`
	Reason string    `json:"reason,omitempty" doc:"The reason for the backfill." maxLength:"500"`
	DryRun bool      `json:"dry_run,omitempty" doc:"Count the ticks without submitting jobs."`
}

// BackfillResult is the response to a backfill.
type BackfillResult struct {
	Count    int      `json:"count" doc:"The number of planned times in the range."`
	First    job.Time `json:"first,omitempty,omitzero" doc:"The first planned time in the range."`
	Last     job.Time `json:"last,omitempty,omitzero" doc:"The last planned time in the range."`
	Jobs     []job.ID `json:"jobs" doc:"The IDs of the submitted jobs, ordered by planned time. If workflow is set, these are the IDs of runs."`
	Workflow string   `json:"workflow,omitempty" doc:"The workflow that the schedule starts. Absent if the schedule submits jobs."`
	DryRun   bool     `json:"dry_run,omitempty" doc:"True if this was a dry run and no jobs were submitted."`
}

// Expressions are the cron expressions, intervals and fixed times of a schedule.
type Expressions []string
