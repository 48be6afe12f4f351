package api

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// ScheduleDefinition is the body of PUT /v1/schedules/{name}. It requires Expressions and either
// Template or Workflow.
type ScheduleDefinition struct {
	Description string            `json:"description,omitempty" doc:"For people." maxLength:"1000"`
	Expressions Expressions       `json:"expressions" doc:"When it fires: cron with 5 or 6 fields, @daily and the like, @every 90s, @at 2027-01-31T08:00:00Z. A moment that several name counts once."`
	Timezone    string            `json:"timezone,omitempty" doc:"The IANA name of the zone in which they are read." default:"UTC" example:"Europe/Berlin"`
	Start       time.Time         `json:"start,omitzero" doc:"Nothing is planned before."`
	End         time.Time         `json:"end,omitzero" doc:"Nothing is planned at this time or later."`
	Exclude     []string          `json:"exclude,omitempty" doc:"Dates and weekly windows to leave out." maxItems:"200" example:"12-24..12-26"`
	Jitter      time.Duration     `json:"jitter,omitzero" doc:"Each tick fires later by something below this that is always the same for the same tick; at most 24h."`
	CatchUp     CatchUpConfig     `json:"catch_up,omitzero" doc:"What becomes of ticks that could not fire in their time. A policy alone may be given as text."`
	Overlap     job.OverlapPolicy `json:"overlap,omitempty" doc:"What a tick does while jobs of the schedule have not ended: make another one, make none, wait until they have (one tick waits), or cancel them and wait. \"allow\" by default."`
	Template    ScheduleTemplate  `json:"template,omitzero" doc:"The job that each tick makes: the fields of POST /v1/jobs but those that fix a moment or make two jobs one. It is required without workflow."`
	Workflow    string            `json:"workflow,omitempty" doc:"The workflow of which each tick begins a run, instead of making a job."`
	Input       job.JSON          `json:"input,omitempty" doc:"The input of these runs."`
	Agent       string            `json:"agent,omitempty" doc:"Makes the schedule local: this agent keeps it on its disk, executes the ticks with or without a connection, and reports them afterwards. It can't be changed."`
}

// CatchUpConfig selects the missed ticks that still fire. The zero value fires the latest one if it
// is at most a day old.
type CatchUpConfig struct {
	Policy job.CatchUpPolicy `json:"policy,omitempty" doc:"last fires the newest one of them, none only one that is at most a minute late, all each of them in order. \"last\" by default."`
	Window time.Duration     `json:"window,omitzero" doc:"How late a tick may be and still fire; 24h by default."`
	Max    int               `json:"max,omitempty" doc:"How many fire at once with all: the newest." minimum:"1" maximum:"1000" default:"100"`
}

// Schedule is a schedule's definition and status.
type Schedule struct {
	job.Schedule
	State    string   `json:"state" doc:"active; paused; or ended, when no tick is left." enum:"active,paused,ended"`
	NextAt   job.Time `json:"next_at,omitempty,omitzero" doc:"The planned time of the next tick; absent when there is none, and while it is paused without an end."`
	Summary  string   `json:"summary" doc:"When it fires, in plain words."`
	Warnings []string `json:"warnings,omitempty" doc:"What you should know before you rely on it. Lists leave it out."`
}

// ScheduleList is a page of schedules, ordered by name.
type ScheduleList struct {
	Schedules  []*Schedule `json:"schedules"`
	NextCursor string      `json:"next_cursor,omitempty" doc:"Where the next page begins; absent on the last one."`
}

// SchedulePreviewRequest is the body of POST /v1/schedules/preview.
type SchedulePreviewRequest struct {
	ScheduleDefinition
	Name string    `json:"name,omitempty" doc:"What it will be called: hashed expressions and jitter depend on it." maxLength:"200"`
	N    int       `json:"n,omitempty" doc:"How many planned times at most." minimum:"1" maximum:"1000" default:"10"`
	From time.Time `json:"from,omitzero" doc:"Begin at this time instead of now."`
}

// SchedulePreview shows when a schedule would fire.
type SchedulePreview struct {
	Summary             string        `json:"summary" doc:"When it would fire, in plain words."`
	ExpandedExpressions []string      `json:"plain" doc:"The expressions with numbers for names, and in place of H what it stands for."`
	Warnings            []string      `json:"warnings" doc:"What you should know before you rely on it."`
	Next                []PlannedTime `json:"next" doc:"In order. Fewer than were asked for means that there are no more."`
}

// NextTicks lists the upcoming ticks of a schedule.
type NextTicks struct {
	Next        []PlannedTime `json:"next" doc:"In order. Fewer than were asked for means that there are no more."`
	Paused      bool          `json:"paused,omitempty" doc:"It is paused: without an end, nothing of this fires before it is resumed."`
	PausedUntil job.Time      `json:"paused_until,omitempty,omitzero" doc:"When the pause ends by itself; what is planned up to then is left out."`
}

// PlannedTime is one upcoming tick.
type PlannedTime struct {
	PlannedAt job.Time `json:"planned_at" doc:"The tick: what the expressions name, and what names the tick in the history."`
	FiresAt   job.Time `json:"fires_at" doc:"When it fires: later by the jitter."`
	Local     string   `json:"local" doc:"planned_at as a clock in the schedule's zone shows it." example:"2027-03-28T03:00:00+02:00"`
	Zone      string   `json:"zone" doc:"What the zone is called then." example:"CEST"`
}

// Tick is one entry in a schedule's history.
type Tick struct {
	job.Tick
	Late job.Duration `json:"late,omitempty" doc:"How long after its planned time the tick made its job; jitter counts."`
}

// TickList is a page of a schedule's history, newest first.
type TickList struct {
	Ticks      []*Tick `json:"ticks"`
	NextCursor string  `json:"next_cursor,omitempty" doc:"Where the next page begins; absent on the last one."`
}

// BackfillRequest selects the past time range for which a backfill creates jobs.
type BackfillRequest struct {
	From   time.Time `json:"from" doc:"The first planned time that counts."`
	To     time.Time `json:"to,omitzero" doc:"Up to here, itself not included; now by default, and not later."`
	Reason string    `json:"reason,omitempty" doc:"Why, in a sentence." maxLength:"500"`
	DryRun bool      `json:"dry_run,omitempty" doc:"Only count."`
}

// BackfillResult is the response to a backfill.
type BackfillResult struct {
	Count  int      `json:"count" doc:"How many planned times there are in the range."`
	First  job.Time `json:"first,omitempty,omitzero" doc:"The first of them."`
	Last   job.Time `json:"last,omitempty,omitzero" doc:"The last of them."`
	Jobs   []job.ID `json:"jobs" doc:"The jobs that were made, in the order of the planned times."`
	DryRun bool     `json:"dry_run,omitempty" doc:"Nothing was made."`
}

// Expressions are the cron expressions, intervals and fixed times of a schedule.
type Expressions []string
