package job

import "fmt"

// WhenFull selects what happens to a job that is ready to start while its limit is full.
type WhenFull uint8

// Policies for a full limit. The zero value is QueueWhenFull.
const (
	// QueueWhenFull makes the job wait until the limit has capacity.
	QueueWhenFull WhenFull = 0
	// DropWhenFull cancels the job. A job whose handler has already run waits instead.
	DropWhenFull WhenFull = 1
	// CancelOldest makes room for the waiting job by cancelling the running job that was submitted
	// first. It does not cancel a running job that was submitted after the waiting job.
	CancelOldest WhenFull = 2
	// KeepNewest makes the job wait and cancels older jobs that are waiting for the same limit. It
	// does not cancel a job whose handler has already run.
	KeepNewest WhenFull = 3
)

var whenFullNames = [...]string{"queue", "drop", "cancel_oldest", "keep_newest"}

// String returns the policy's name as used in the API and CLI.
func (w WhenFull) String() string { return enumName(whenFullNames[:], w) }

// MarshalText implements encoding.TextMarshaler.
func (w WhenFull) MarshalText() ([]byte, error) { return []byte(w.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (w *WhenFull) UnmarshalText(text []byte) error {
	return parseEnum(whenFullNames[:], "a when_full policy", text, w)
}

// Concurrency limits how many jobs with the same key run at the same time.
type Concurrency struct {
	// Jobs with the same key share the concurrency limit.
	Key string `json:"key,omitempty" msg:"k"`
	// KeyFrom is a CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is
	// evaluated when the request is received. It can use the variables type, queue, priority, payload, tags
	// and metadata. The job stores the computed key, not the expression.
	KeyFrom string `json:"key_from,omitempty" msg:"kf,omitempty"`
	// Limit is the maximum number of units in use at the same time. If a concurrency limit is declared for the
	// key, the declared limit takes precedence and you can omit this field.
	//
	// If Limit is zero, the limit declared for the key with PUT /v1/limits/{key} applies. If the
	// key has no declared limit either, concurrency is unlimited.
	Limit int `json:"limit,omitempty" msg:"l,omitempty"`
	// Units is the number of units that the job uses. Defaults to 1.
	//
	// If Units exceeds the limit, the job can still run, but it uses the whole limit.
	Units int `json:"units,omitempty" msg:"u,omitempty"`
	// WhenFull is the action to take if the job is next in line but the concurrency limit is reached. The
	// default, queue, makes the job wait.
	WhenFull WhenFull `json:"when_full,omitempty" msg:"w,omitempty"`
}

// RateLimit limits how often jobs start. For example, N = 10 and Per = Second allows one start
// every 100 ms. N is measured in units, and each start uses one unit by default (see [Rate]). After
// an idle period, jobs may use up to Burst units at once.
type RateLimit struct {
	// N is the number of units available in each period. A job consumes its units when it starts.
	N int `json:"n" msg:"n"`
	// Per is the length of the period.
	//
	// It counts milliseconds, whereas a time.Duration counts nanoseconds. Set it with [Minute] or
	// [DurationOf].
	Per Duration `json:"per" msg:"p"`
	// Burst is the number of units that jobs can consume in a single burst after an idle period. By default,
	// jobs start at evenly spaced intervals.
	//
	// The default is 20 ms worth of units, but at least 1. For example, a rate of 1,000 per second has a
	// default burst of 20.
	Burst int `json:"burst,omitempty" msg:"b,omitempty"`
}

// Rate limits how often jobs with the same key start.
type Rate struct {
	// Jobs with the same key share the rate limit.
	Key string `json:"key,omitempty" msg:"k"`
	// KeyFrom is a CEL expression that computes the `key` field, such as "tenant:" + payload.tenant. It is
	// evaluated when the request is received. It can use the variables type, queue, priority, payload, tags
	// and metadata. The job stores the computed key, not the expression.
	KeyFrom string `json:"key_from,omitempty" msg:"kf,omitempty"`
	// N is the number of units available in each period. A job consumes its units when it starts. If a rate
	// limit is declared for the key, the declared limit takes precedence and you can omit this field.
	//
	// If N is zero, the rate limit declared for the key with PUT /v1/limits/{key} applies. If the
	// key has no declared limit either, the rate is unlimited.
	N int `json:"n,omitempty" msg:"n,omitempty"`
	// Per is the length of the period.
	//
	// It counts milliseconds, whereas a time.Duration counts nanoseconds. Set it with [Minute] or
	// [DurationOf].
	Per Duration `json:"per,omitempty" msg:"p,omitempty"`
	// Burst is the number of units that jobs can consume in a single burst after an idle period. By default,
	// jobs start at evenly spaced intervals.
	Burst int `json:"burst,omitempty" msg:"b,omitempty"`
	// Units is the number of units that the job uses. Defaults to 1.
	Units int `json:"units,omitempty" msg:"u,omitempty"`
	// WhenFull is the action if the rate limit is reached: queue (the default) or drop.
	WhenFull WhenFull `json:"when_full,omitempty" msg:"w,omitempty"`
}

// Limit returns r's N, Per and Burst as a RateLimit.
func (r *Rate) Limit() RateLimit { return RateLimit{r.N, r.Per, r.Burst} }

// Maximum values for concurrency limits, rate limits and fairness keys.
const (
	// MaxLimitKeysPerJob is the maximum number of concurrency keys that a job can have. The same
	// maximum applies separately to its rate keys.
	MaxLimitKeysPerJob = 8
	// MaxLimitKeyBytes is the maximum length of a key. MaxKeyExpressionBytes is the maximum length
	// of an expression that computes a key.
	MaxLimitKeyBytes      = 200
	MaxKeyExpressionBytes = 500
	// MaxLimitUnits is the maximum number of units that a limit can have or a job can use.
	MaxLimitUnits = 1_000_000_000
	// MaxRatePerSecond is the highest rate that a rate limit can have. The interval between two job
	// starts is measured in whole microseconds, so a higher rate cannot be represented.
	MaxRatePerSecond = 1_000_000
	// MaxFairnessWeight is the maximum weight of a tenant in a fair queue. The default weight is 1.
	MaxFairnessWeight = 1000
)

// String returns a short description of the rate limit, such as "10 every 1s".
func (l RateLimit) String() string {
	s := fmt.Sprintf("%d every %s", l.N, l.Per)
	if l.Burst > 0 {
		s += fmt.Sprintf(", burst %d", l.Burst)
	}
	return s
}
