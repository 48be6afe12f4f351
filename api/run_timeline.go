package api

import "github.com/orrery-io/orrery/api/job"

// RunTimeline is the timing of a run's steps, or of the executions of one step.
type RunTimeline struct {
	// Spans holds the run's steps in the order in which they started, or the executions of the requested step.
	Spans []TimelineSpan `json:"spans"`
	// Examined is the number of spans from which the returned spans were selected.
	Examined int `json:"examined"`
	// Pass this value as the cursor parameter to examine later executions of the step. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
	// NestedSteps holds the steps that ran inside the run's loops, at any depth. Omitted if the step parameter
	// is set.
	NestedSteps []NestedStep `json:"nested_steps,omitempty"`
	// Partial is true if the request reached its limit on the amount of data to read, so that spans or counts
	// may be missing.
	Partial bool `json:"partial,omitempty"`
}

// TimelineSpan is the timing of a step, a loop item, a repetition or an attempt of a step.
type TimelineSpan struct {
	// Step is the step's ID.
	Step string `json:"step"`
	// Number is the number of the item or execution, starting at 1. Omitted if the span is a whole step.
	Number int64 `json:"number,omitempty"`
	// State is the state of the step, item, job or child run.
	State string `json:"state"`
	// Executions is the number of the step's items, or of its jobs or child runs if it was repeated or
	// retried. Set the step parameter to list them.
	Executions int64 `json:"executions,omitempty"`
	// Group is true if the step only encloses other spans, or if its job or child run is unavailable. Such a
	// span has no periods.
	Group bool `json:"group,omitempty"`
	// Job is the ID of the job. Omitted if the job was deleted.
	Job job.ID `json:"job,omitempty"`
	// HasSteps is true if the job has durable steps, which GET /v1/jobs/{id}/tree returns.
	HasSteps bool `json:"has_steps,omitempty"`
	// Run is the ID of the child run, which has its own timeline. Omitted if the run was deleted or you may
	// not view it.
	Run job.ID `json:"run,omitempty"`
	// Agent is the agent of the job's latest attempt, or the target of a rollout.
	Agent string `json:"agent,omitempty"`
	// Attempts is the number of attempts.
	Attempts int `json:"attempts,omitempty"`
	// StartedAt is the start of the span, including any wait. Omitted if it is unknown.
	StartedAt job.Time `json:"started_at,omitempty,omitzero"`
	// FinishedAt is the end of the span. Omitted if it has not finished.
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero"`
	// RunTimeMS is the time during which work was running, in milliseconds. The rest of the span was spent
	// waiting. For a child run, the whole duration of its own loops and child runs counts as work.
	RunTimeMS int64 `json:"run_time_ms"`
	// Periods holds the last 20 periods during which work was running, such as the attempts of a job.
	Periods []TimelinePeriod `json:"periods,omitempty"`
}

// TimelinePeriod is a part of a TimelineSpan during which work was running.
type TimelinePeriod struct {
	// StartedAt is the start of the period.
	StartedAt job.Time `json:"started_at"`
	// FinishedAt is the end of the period. Omitted if it has not finished.
	FinishedAt job.Time `json:"finished_at,omitempty,omitzero"`
	// Failed is true if the work ended with an error.
	Failed bool `json:"failed,omitempty"`
}

// NestedStep counts the executions of a step that is inside a loop.
type NestedStep struct {
	// Step is the step's ID.
	Step string `json:"step"`
	// States holds the number of stored iterations in which the step has each state.
	States map[string]int64 `json:"states"`
}
