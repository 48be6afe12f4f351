package job

//go:generate go run ../../internal/msgpgen job_type.go

//msgp:replace ErrorAction with:uint8
//msgp:ignore ErrorAction
//msgp:replace Duration with:int64
//msgp:replace JSON with:[]byte

// TypeSpec is the definition of a job type.
type TypeSpec struct {
	Description string `json:"description,omitempty" msg:"ds,omitempty"`
	// Schema is the JSON Schema for payloads. If it is empty, any payload is accepted.
	Schema JSON `json:"schema,omitempty" msg:"sc,omitempty"`
	// Defaults supplies values for fields that a submission omits. It may be nil.
	Defaults *Defaults `json:"defaults,omitempty" msg:"df,omitempty"`
	// ErrorRules select how particular failures are handled. The first matching rule applies.
	ErrorRules []ErrorPolicy `json:"error_rules,omitempty" msg:"er,omitempty"`
	// Retention is how long finished jobs of this type are kept. If it is nil, the queue's
	// retention applies.
	Retention *Retention `json:"retention,omitempty" msg:"re,omitempty"`
}

// Defaults holds the default values that a job type sets for its jobs. A zero field sets no
// default.
type Defaults struct {
	Queue       string   `json:"queue,omitempty" msg:"q,omitempty"`
	Priority    *int     `json:"priority,omitempty" msg:"pr,omitempty"`
	MaxAttempts int      `json:"max_attempts,omitempty" msg:"ma,omitempty"`
	Retry       *Retry   `json:"retry,omitempty" msg:"r,omitempty"`
	Timeout     Duration `json:"timeout,omitempty" msg:"to,omitempty"`
	Lease       Duration `json:"lease,omitempty" msg:"le,omitempty"`
	Tags        []string `json:"tags,omitempty" msg:"tg,omitempty"`

	Concurrency []Concurrency `json:"concurrency,omitempty" msg:"cc,omitempty"`
	Rate        []Rate        `json:"rate,omitempty" msg:"rl,omitempty"`
	FairnessKey string        `json:"fairness_key,omitempty" msg:"fk,omitempty"`
	// FairnessKeyFrom is an expression that computes the fairness key. See Concurrency.KeyFrom.
	FairnessKeyFrom string `json:"fairness_key_from,omitempty" msg:"ff,omitempty"`
	Requires        string `json:"requires,omitempty" msg:"rq,omitempty"`
	Placement       string `json:"placement,omitempty" msg:"pc,omitempty"`
}

// ErrorAction is the action that an error rule takes for a matching failure.
type ErrorAction uint8

// Error rule actions. The numeric values are stored and must not change.
const (
	// ErrorRetry counts the failure and retries the job after the rule's delay.
	ErrorRetry ErrorAction = iota + 1
	// ErrorFail fails the job immediately, even if it has attempts left.
	ErrorFail
	// ErrorSnooze retries the job after the rule's delay without counting a failure. The
	// max_snoozes setting limits how often a job can be snoozed.
	ErrorSnooze
)

// ErrorPolicy is an error rule. It selects the action for failures that have a particular kind or
// message.
type ErrorPolicy struct {
	// Match is an error pattern. See [Failure.Matches] for the syntax.
	Match  string      `json:"match" msg:"m"`
	Action ErrorAction `json:"action" msg:"d"`
	// Delay is the time until the next attempt. If it is zero, the job's retry policy sets the
	// delay.
	Delay Duration `json:"delay,omitempty" msg:"y,omitempty"`
}

// Limits on job type definitions.
const (
	// MaxSchemaBytes is the maximum size of a job type's JSON Schema. The schema's nesting depth is
	// limited separately, by MaxJSONDepth.
	MaxSchemaBytes = 64 << 10
	// MaxErrorPolicies is the maximum number of error rules of a type. MaxErrorMatchBytes is the
	// maximum length of a rule's pattern.
	MaxErrorPolicies   = 50
	MaxErrorMatchBytes = 200
)
