package api

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// JobTypeDefinition is the body of PUT /v1/types/{name}.
type JobTypeDefinition struct {
	Description string           `json:"description,omitempty" doc:"For people." maxLength:"1000"`
	Schema      PayloadSchema    `json:"schema,omitzero" doc:"The JSON Schema of the payload (draft 4 to 2020-12), up to 64 KiB. It can refer only to itself. Jobs that don't fit are refused."`
	Defaults    *TypeDefaults    `json:"defaults,omitzero" doc:"What jobs of the type get that don't say it themselves."`
	Errors      []ErrorRule      `json:"errors,omitempty" doc:"What follows certain failures; the first that matches counts." maxItems:"50"`
	Retention   *RetentionPolicy `json:"retention,omitzero" doc:"How long jobs of the type are kept after they ended."`
}

// TypeDefaults are the submission fields for which a job type can set defaults. See [Submission]
// for their meaning.
type TypeDefaults struct {
	Queue       string        `json:"queue,omitempty" maxLength:"200"`
	Priority    *int          `json:"priority,omitempty" minimum:"0" maximum:"9"`
	MaxAttempts int           `json:"max_attempts,omitempty" minimum:"1" maximum:"100"`
	Retry       RetryPolicy   `json:"retry,omitzero"`
	Timeout     time.Duration `json:"timeout,omitzero"`
	Lease       time.Duration `json:"lease,omitzero"`
	Tags        []string      `json:"tags,omitempty" maxItems:"32"`

	Concurrency     []job.Concurrency `json:"concurrency,omitempty" maxItems:"8"`
	Rate            []job.Rate        `json:"rate,omitempty" maxItems:"8"`
	FairnessKey     string            `json:"fairness_key,omitempty" maxLength:"200"`
	FairnessKeyFrom string            `json:"fairness_key_from,omitempty" maxLength:"500"`
	Requires        string            `json:"requires,omitempty" maxLength:"2000"`
	Placement       string            `json:"placement,omitempty" maxLength:"200"`
}

// ErrorRule selects the action for failures that match a pattern.
type ErrorRule struct {
	Match  string          `json:"match" doc:"A kind of error such as timeout; or a pattern, in which * is any text, for the kind or for kind and message as \"kind: message\"." example:"smtp: 4*"`
	Action job.ErrorAction `json:"do" doc:"retry counts the failure and tries again after delay; fail ends the job; snooze counts no failure and tries again after delay."`
	Delay  time.Duration   `json:"delay,omitzero" doc:"Until the next attempt; without it the job's retry policy says."`
}

// JobType is a declared job type.
type JobType struct {
	job.Type
	Agents int `json:"agents" doc:"How many connected agents handle it."`
}

// JobTypeList is a page of job types, ordered by name.
type JobTypeList struct {
	Types      []*JobType `json:"types"`
	NextCursor string     `json:"next_cursor,omitempty" doc:"Where the next page begins; absent on the last one."`
}

// PayloadSchema is a JSON Schema: any value that encodes as a JSON object or boolean, such as a
// map or a json.RawMessage.
type PayloadSchema any

// RetentionPolicy sets how long finished jobs are kept, by final state. A zero duration is
// inherited. The order of precedence is job, type, queue, namespace and cluster settings.
type RetentionPolicy struct {
	Completed time.Duration `json:"completed,omitempty"`
	Failed    time.Duration `json:"failed,omitempty"`
	TimedOut  time.Duration `json:"timed_out,omitempty"`
	Cancelled time.Duration `json:"cancelled,omitempty"`
	Expired   time.Duration `json:"expired,omitempty"`
}
