package api

import "github.com/orrery-io/orrery/api/job"

// RunTimeline is the timing of a run's steps, or of the executions of one step.
type RunTimeline struct {
	Spans       []TimelineSpan `json:"spans" doc:"The run's steps in the order in which they started, or the executions of the requested step."`
	Examined    int            `json:"examined" doc:"The number of spans from which the returned spans were selected."`
	NextAfter   int64          `json:"next_after,omitempty" doc:"Present if the loop has items that were not examined. Pass this value as the after parameter to examine them."`
	NestedSteps []NestedStep   `json:"nested_steps,omitempty" doc:"The steps that ran inside the run's loops, at any depth. Omitted if the step parameter is set."`
	Partial     bool           `json:"partial,omitempty" doc:"True if the request reached its limit on the amount of data to read, so that spans or counts may be missing."`
}

// TimelineSpan is the timing of a step, a loop item, a repetition or an attempt of a step.
type TimelineSpan struct {
	Step       string           `json:"step" doc:"The step's ID."`
	Number     int64            `json:"number,omitempty" doc:"The number of the item or execution, starting at 1. Omitted if the span is a whole step."`
	State      string           `json:"state" doc:"The state of the step, item, job or child run."`
	Executions int64            `json:"executions,omitempty" doc:"The number of the step's items, or of its jobs or child runs if it was repeated or retried. Set the step parameter to list them."`
	Group      bool             `json:"group,omitempty" doc:"True if the step only encloses other spans, or if its job or child run is unavailable. Such a span has no periods."`
	Job        job.ID           `json:"job,omitempty" doc:"The ID of the job. Omitted if the job was deleted."`
	Run        job.ID           `json:"run,omitempty" doc:"The ID of the child run, which has its own timeline. Omitted if the run was deleted or you may not view it."`
	Agent      string           `json:"agent,omitempty" doc:"The agent of the job's latest attempt, or the target of a rollout."`
	Attempts   int              `json:"attempts,omitempty" doc:"The number of attempts."`
	StartedAt  job.Time         `json:"started_at,omitempty,omitzero" doc:"The start of the span, including any wait. Omitted if it is unknown."`
	FinishedAt job.Time         `json:"finished_at,omitempty,omitzero" doc:"The end of the span. Omitted if it has not finished."`
	RunTimeMS  int64            `json:"run_time_ms" doc:"The time during which work was running, in milliseconds. The rest of the span was spent waiting. For a child run, the whole duration of its own loops and child runs counts as work."`
	Periods    []TimelinePeriod `json:"periods,omitempty" doc:"The last 20 periods during which work was running, such as the attempts of a job."`
}

// TimelinePeriod is a part of a TimelineSpan during which work was running.
type TimelinePeriod struct {
	StartedAt  job.Time `json:"started_at" doc:"The start of the period."`
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero" doc:"The end of the period. Omitted if it has not finished."`
	Failed     bool     `json:"failed,omitempty" doc:"True if the work ended with an error."`
}

// NestedStep counts the executions of a step that is inside a loop.
type NestedStep struct {
	Step   string           `json:"step" doc:"The step's ID."`
	States map[string]int64 `json:"states" doc:"The number of stored iterations in which the step has each state."`
}
