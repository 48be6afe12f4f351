package model

import (
	"cmp"
	"reflect"

	"github.com/orrery-io/orrery/api/job"
)

//go:generate go run ../../internal/msgpgen schedule.go

//msgp:replace job.Time with:int64
//msgp:replace job.Duration with:int64
//msgp:replace job.ID with:int64
//msgp:replace FieldSet with:uint16
//msgp:replace job.JSON with:[]byte
//msgp:replace job.OverlapPolicy with:uint8
//msgp:replace job.TickAction with:uint8

// Template describes a job that is submitted later, by a schedule, a batch callback or a workflow
// step.
//
//apigen:public
type Template struct {
	Spec `msg:"s"`
	// Delay and ExpiresIn set the job's RunAt and ExpiresAt, relative to the time at which the job
	// is submitted. Zero leaves the field unset.
	Delay     job.Duration `json:"delay,omitempty" msg:"d,omitempty"`
	ExpiresIn job.Duration `json:"expires_in,omitempty" msg:"x,omitempty"`
	// FairnessKeyFrom is an expression that computes the fairness key. See Concurrency.KeyFrom.
	FairnessKeyFrom string `json:"fairness_key_from,omitempty" msg:"ff,omitempty"`
	// OmittedFields lists the fields that the template does not set. Each time a job is submitted,
	// these fields take the job type's current defaults.
	//
	// Limit keys are an exception. The job type's key expressions are evaluated when the template
	// is saved, and the template stores the resulting keys. A template can therefore hold
	// concurrency and rate keys even though those fields are listed as omitted.
	OmittedFields FieldSet `json:"-" msg:"u,omitempty"`
}

// IsZero reports whether all of the template's public fields are zero. encoding/json calls it for
// the omitzero option. It ignores internal fields, so that a Template produces the same JSON as its
// public counterpart.
func (t Template) IsZero() bool { return reflect.ValueOf(t.publicValue()).IsZero() }

// ScheduleSpec is the validated definition of a schedule with its defaults filled in.
//
// Package cron defines the syntax of Expressions and Exclude.
//
//apigen:public
type ScheduleSpec struct {
	Description string `json:"description,omitempty" msg:"ds,omitempty"`
	// Expressions are the cron expressions, intervals and fixed times at which the schedule fires.
	// A time that matches several expressions fires once.
	Expressions []string `json:"expressions" msg:"ex"`
	// Timezone is the IANA time zone in which the expressions are evaluated.
	Timezone string `json:"timezone" msg:"tz"`
	// Start and End bound the planned times. Start is inclusive and End is exclusive. Zero means no
	// bound.
	Start job.Time `json:"start,omitempty,omitzero" msg:"st,omitempty"`
	End   job.Time `json:"end,omitempty,omitzero" msg:"en,omitempty"`
	// Exclude lists dates and weekly time windows in which the schedule does not fire.
	Exclude []string `json:"exclude,omitempty" msg:"xc,omitempty"`
	// Jitter is the upper bound of a pseudorandom delay added to each tick. A given tick always
	// gets the same delay.
	Jitter  job.Duration      `json:"jitter,omitempty" msg:"ji,omitempty"`
	CatchUp job.CatchUp       `json:"catch_up" msg:"cu"`
	Overlap job.OverlapPolicy `json:"overlap" msg:"ov,omitempty"`
	// Template is the job that each tick submits. If Workflow is set, each tick starts a workflow
	// run instead. The run uses the workflow's latest version and receives Input.
	Template Template `json:"template,omitzero" msg:"te"`
	Workflow string   `json:"workflow,omitempty" msg:"wf,omitempty"`
	Input    job.JSON `json:"input,omitempty" msg:"in,omitempty"`
	// Agent is set for a local schedule. That agent executes the ticks itself, even while
	// disconnected, and reports them afterward. Agent cannot be changed.
	Agent string `json:"agent,omitempty" msg:"ag,omitempty"`
	// RunAs is the identity that is responsible for the schedule's jobs and runs. If it is empty, the
	// identity that last changed the definition is responsible.
	RunAs string `json:"run_as,omitempty" msg:"ra,omitempty"`
}

// Schedule submits a job or starts a workflow run at recurring times.
//
// Rows are immutable: the state machine creates a new version for each change.
//
//apigen:public
type Schedule struct {
	// ID identifies the schedule and comes from the same sequence as job IDs. A job with a lower ID
	// is therefore older than this schedule. If such a job names this schedule, it belongs to a
	// deleted schedule that had the same name.
	ID job.ID `json:"id" msg:"id"`
	// Namespace is the namespace of the schedule and its jobs. It is "" for the default namespace.
	Namespace    string `json:"namespace,omitempty" msg:"ns,omitempty"`
	Name         string `json:"name" msg:"n"`
	ScheduleSpec `msg:"s"`

	// Rev is the log index of the latest change to the definition, including pausing and resuming.
	// Ticks do not change it.
	Rev uint64 `json:"revision" msg:"rv"`
	// AgentRev is the latest revision that the agent of a local schedule has confirmed.
	AgentRev uint64 `json:"agent_revision,omitempty" msg:"ar,omitempty"`
	// CreatedAt and UpdatedAt are when the definition was created and last changed, by the leader's
	// clock.
	CreatedAt job.Time `json:"created_at" msg:"ca"`
	UpdatedAt job.Time `json:"updated_at" msg:"ua"`
	// UpdatedBy is the identity that last changed the definition. Pausing and resuming do not change it.
	UpdatedBy string `json:"updated_by,omitempty" msg:"ub,omitempty"`
	// FormerTypes lists the job types that a local schedule had before its current one, oldest first.
	// An agent that was disconnected during a change may still report jobs of those types.
	FormerTypes []string `json:"-" msg:"ft,omitempty"`
	// TimesEditedAt is when a local schedule's tick times were last edited, or zero if they never were.
	TimesEditedAt job.Time `json:"-" msg:"te,omitempty"`
	// UnconfirmedTick is the first tick after that edit. It is zero once the agent has confirmed the edit.
	UnconfirmedTick job.Time `json:"-" msg:"ut,omitempty"`
	// IntervalAnchor is the starting point for the schedule's interval expressions. An expression
	// that specifies its own anchor ignores this field.
	IntervalAnchor job.Time `json:"anchor" msg:"an"`

	Paused      bool     `json:"paused" msg:"p,omitempty"`
	PauseReason string   `json:"pause_reason,omitempty" msg:"pr,omitempty"`
	PausedAt    job.Time `json:"paused_at,omitempty,omitzero" msg:"pa,omitempty"`
	// PausedBy is the name of the token that paused the schedule, or "" if there was none.
	PausedBy string `json:"paused_by,omitempty" msg:"pb,omitempty"`
	// PausedUntil is when the schedule resumes automatically. Zero means never.
	PausedUntil job.Time `json:"paused_until,omitempty,omitzero" msg:"pu,omitempty"`
	// LastResumedAt is when the schedule was last resumed. A tick does not fire if its planned time
	// is at or before LastResumedAt.
	LastResumedAt job.Time `json:"-" msg:"pt,omitempty"`

	// LastMiss describes the latest missed ticks, and LastMissAt is when they were recorded. Both remain
	// after the schedule fires again, so that alerts can still report the miss.
	LastMiss   *Tick    `json:"-" msg:"lms,omitempty"`
	LastMissAt job.Time `json:"-" msg:"lma,omitempty"`

	// TickCursor marks how far the schedule has been processed. Every tick planned at or before
	// this time has a recorded outcome.
	TickCursor job.Time `json:"-" msg:"cu"`
	// MissedTime is the span that the cursor last crossed by missing ticks, and FirstMissed is the
	// first of those ticks. If the clock is set back into the span, the cursor returns to its start.
	// ProcessedEarly then covers the later ticks that already have an outcome, with one range for each error.
	MissedTime     TimeRange   `json:"-" msg:"mtm"`
	FirstMissed    job.Time    `json:"-" msg:"fms,omitempty"`
	ProcessedEarly []TimeRange `json:"-" msg:"pea,omitempty"`
	// Next is the planned time of the next tick, or zero if there is none.
	Next job.Time `json:"next_at,omitempty,omitzero" msg:"nx,omitempty"`
	// Queued is the planned time of a tick that is waiting for the schedule's earlier jobs or runs
	// to finish. It is zero if no tick is waiting.
	Queued job.Time `json:"queued,omitempty,omitzero" msg:"qu,omitempty"`
	// QueuedRun is the run that the queued tick will start. It is nil if the tick submits a job.
	QueuedRun *RunSpec `json:"-" msg:"qr,omitempty"`
	// QueuedTraceparent is the trace context of the queued tick, or "".
	QueuedTraceparent string `json:"-" msg:"qtp,omitempty"`
	// Open is the number of the schedule's unfinished jobs or runs. OpenJobs lists up to
	// MaxOpenJobs of the most recent ones, oldest first.
	Open     int64    `json:"open" msg:"op,omitempty"`
	OpenJobs []job.ID `json:"open_jobs,omitempty" msg:"oj,omitempty"`

	// Ticks counts the schedule's ticks by outcome.
	Ticks job.TickCounts `json:"ticks" msg:"tc"`
	// LastTick is the planned time of the latest tick that fired. LastJob is the ID of the
	// schedule's most recent job or run.
	LastTick job.Time `json:"last_tick,omitempty,omitzero" msg:"lt,omitempty"`
	LastJob  job.ID   `json:"last_job,omitempty" msg:"lj,omitempty"`
	// Outcomes summarizes how the schedule's jobs or runs have ended. It is nil until the first tick
	// or manual run.
	Outcomes *job.ScheduleOutcomes `json:"outcomes,omitempty" msg:"oc,omitempty"`
	// LastHistorySeq is the sequence number of the latest history entry.
	LastHistorySeq int64 `json:"-" msg:"sq,omitempty"`
}

// ResponsibleIdentity returns the name of the identity that the schedule runs as.
func (s *Schedule) ResponsibleIdentity() string { return cmp.Or(s.RunAs, s.UpdatedBy) }

// OutcomesOrZero returns the schedule's outcomes, or the zero value if it has none yet.
//
//apigen:public
func (s *Schedule) OutcomesOrZero() job.ScheduleOutcomes {
	if s.Outcomes == nil {
		return job.ScheduleOutcomes{}
	}
	return *s.Outcomes
}

// Active reports whether the schedule is expected to fire: it is not paused, and it has a future or
// queued tick.
func (s *Schedule) Active() bool { return !s.Paused && (s.Next != 0 || s.Queued != 0) }

// Tick is an entry in a schedule's history: the outcome of one planned time, or of several consecutive
// ones.
//
//apigen:public
type Tick struct {
	// Seq is the entry's sequence number within its schedule's history.
	Seq int64 `json:"seq" msg:"q"`
	// Planned is the planned time of the tick, or of the first tick if the entry covers several.
	Planned job.Time `json:"planned_at" msg:"p"`
	// Through is set if the entry covers several ticks. It is the planned time of the last one.
	Through job.Time `json:"through,omitempty,omitzero" msg:"t,omitempty"`
	// Count is the number of ticks. CountIsLowerBound is set if not all of them were counted.
	Count             int  `json:"count" msg:"c"`
	CountIsLowerBound bool `json:"count_is_lower_bound,omitempty" msg:"l,omitempty"`
	// At is when the entry was recorded, by the leader's clock.
	At     job.Time       `json:"at" msg:"a"`
	Action job.TickAction `json:"action" msg:"x"`
	// Reason explains the action. It is empty if the action needs no explanation.
	Reason string `json:"reason,omitempty" msg:"r,omitempty"`
	// Job or Run is the ID of the job or run that the tick created. If the entry covers a backfill
	// of several ticks, the ID belongs to the first job or run.
	Job job.ID `json:"job,omitempty" msg:"j,omitempty"`
	Run job.ID `json:"run,omitempty" msg:"rn,omitempty"`
}
