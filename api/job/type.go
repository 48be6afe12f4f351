package job

//go:generate go run ../../internal/msgpgen type.go

//msgp:replace Time with:int64
//msgp:replace Duration with:int64
//msgp:replace JSON with:[]byte

import (
	"bytes"
	"fmt"
	"strings"
)

// Type is the row of a job type of which somebody has said something, or that was paused.
// Jobs of a type without a row run as well.
type Type struct {
	// Namespace is where it belongs; "" is the default one.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	Name      string `json:"name" msg:"n"`
	TypeSpec  `msg:"s"`

	// Rev is the log index at which it was changed last, pausing and resuming included.
	Rev uint64 `json:"revision" msg:"rv"`
	// CreatedAt and UpdatedAt are the leader's clock, UpdatedBy the name of the token with
	// which the definition was changed last; "" for none.
	CreatedAt Time   `json:"created_at" msg:"ca"`
	UpdatedAt Time   `json:"updated_at" msg:"ua"`
	UpdatedBy string `json:"updated_by,omitempty" msg:"ub,omitempty"`

	// Paused means that no job of the type is given to an agent. PausedUntil is when that
	// ends by itself; zero means never.
	Paused      bool   `json:"paused" msg:"p,omitempty"`
	PauseReason string `json:"pause_reason,omitempty" msg:"pr,omitempty"`
	PausedAt    Time   `json:"paused_at,omitempty,omitzero" msg:"pa,omitempty"`
	PausedBy    string `json:"paused_by,omitempty" msg:"pb,omitempty"`
	PausedUntil Time   `json:"paused_until,omitempty,omitzero" msg:"pu,omitempty"`
}

// Key is the type's.
func (t *Type) Key() Key { return KeyOf(t.Namespace, t.Name) }

// TypeSpec is what a user says of a job type.
type TypeSpec struct {
	Description string `json:"description,omitempty" msg:"ds,omitempty"`
	// Schema is the JSON Schema of the payload; empty takes every payload.
	Schema JSON `json:"schema,omitempty" msg:"sc,omitempty"`
	// Defaults are for jobs that don't say it themselves; nil is none.
	Defaults *Defaults `json:"defaults,omitempty" msg:"df,omitempty"`
	// Errors say what follows certain failures. The first that matches counts.
	Errors []ErrorPolicy `json:"errors,omitempty" msg:"er,omitempty"`
	// Retention is how long jobs of the type are kept after they ended; nil leaves it to
	// their queue.
	Retention *Retention `json:"retention,omitempty" msg:"re,omitempty"`
}

// FieldSet are fields of a submission for which a type may have a default, as a set.
type FieldSet uint16

// The fields. The numbers are stored and never change.
const (
	FieldQueue FieldSet = 1 << iota
	FieldPriority
	FieldMaxAttempts
	FieldRetry
	FieldTimeout
	FieldLease
	FieldTags
	FieldConcurrency
	FieldRate
	FieldFairness // the key, and the expression for it
	FieldRequires
	FieldPlacement
)

// Defaults are the fields that a type gives to its jobs. A zero one is not given.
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
	// FairnessKeyFrom is an expression for the fairness key, as Concurrency.KeyFrom.
	FairnessKeyFrom string `json:"fairness_key_from,omitempty" msg:"ff,omitempty"`
	Requires        string `json:"requires,omitempty" msg:"rq,omitempty"`
	Placement       string `json:"placement,omitempty" msg:"pc,omitempty"`
}

// DefaultsOf takes the fields of s that are named; nil when none is.
func DefaultsOf(s *Spec, named FieldSet) *Defaults {
	if named == 0 {
		return nil
	}
	d := &Defaults{
		Queue: s.Queue, MaxAttempts: s.MaxAttempts, Timeout: s.Timeout, Lease: s.Lease, Tags: s.Tags,
		Concurrency: s.Concurrency, Rate: s.Rate, FairnessKey: s.FairnessKey, Requires: s.Requires, Placement: s.Placement,
	}
	if named&FieldQueue == 0 {
		d.Queue = ""
	}
	if named&FieldMaxAttempts == 0 {
		d.MaxAttempts = 0
	}
	if named&FieldPriority != 0 {
		d.Priority = new(s.Priority)
	}
	if named&FieldRetry != 0 {
		d.Retry = new(s.Retry)
	}
	return d
}

// ApplyTo gives s those of the defaults that it does not say itself. It is safe for a nil d. Keys
// that are to be computed are not there yet.
func (d *Defaults) ApplyTo(s *Spec, unsaid FieldSet) {
	if d == nil || unsaid == 0 {
		return
	}
	if unsaid&FieldQueue != 0 && d.Queue != "" {
		s.Queue = d.Queue
	}
	if unsaid&FieldPriority != 0 && d.Priority != nil {
		s.Priority = *d.Priority
	}
	if unsaid&FieldMaxAttempts != 0 && d.MaxAttempts != 0 {
		s.MaxAttempts = d.MaxAttempts
	}
	if unsaid&FieldRetry != 0 && d.Retry != nil {
		s.Retry = *d.Retry
	}
	if unsaid&FieldTimeout != 0 && d.Timeout != 0 {
		s.Timeout = d.Timeout
	}
	if unsaid&FieldLease != 0 && d.Lease != 0 {
		s.Lease = d.Lease
	}
	if unsaid&FieldTags != 0 && len(d.Tags) > 0 {
		s.Tags = d.Tags
	}
	if unsaid&FieldConcurrency != 0 && len(d.Concurrency) > 0 {
		s.Concurrency = d.Concurrency
	}
	if unsaid&FieldRate != 0 && len(d.Rate) > 0 {
		s.Rate = d.Rate
	}
	if unsaid&FieldRequires != 0 && d.Requires != "" {
		s.Requires = d.Requires
	}
	if unsaid&FieldPlacement != 0 && d.Placement != "" {
		s.Placement = d.Placement
	}
	if unsaid&FieldFairness != 0 && d.FairnessKey != "" {
		s.FairnessKey = d.FairnessKey
	}
}

// ErrorAction is what follows a failure.
type ErrorAction uint8

// The actions. The numbers are stored and never change.
const (
	// ErrorRetry counts the failure; the next attempt comes after the policy's delay.
	ErrorRetry ErrorAction = iota + 1
	// ErrorFail ends the job, whatever attempts are left.
	ErrorFail
	// ErrorSnooze counts no failure, and tries again after the delay; see MaxSnoozes of the
	// settings.
	ErrorSnooze
)

// ErrorPolicy says what follows failures of a kind, or with a certain message.
type ErrorPolicy struct {
	// Match is compared with the failure's kind, and with kind and message as
	// "kind: message". A * stands for any text, also for none.
	Match  string      `json:"match" msg:"m"`
	Action ErrorAction `json:"do" msg:"d"`
	// Delay is until the next attempt; zero leaves it to the job's retry policy.
	Delay Duration `json:"delay,omitempty" msg:"y,omitempty"`
}

// Limits on what may be said of a type.
const (
	// MaxSchema bounds the JSON Schema of a type, in bytes; MaxDepth bounds its nesting.
	MaxSchema = 64 << 10
	// MaxErrorPolicies bounds the list of a type, MaxErrorMatchBytes each of its patterns, in bytes.
	MaxErrorPolicies   = 50
	MaxErrorMatchBytes = 200
)

// ErrorPolicyFor returns the first policy for a failure, nil when there is none.
func (s *TypeSpec) ErrorPolicyFor(f *Failure) *ErrorPolicy {
	full := ""
	for i := range s.Errors {
		p := &s.Errors[i]
		if MatchWildcard(p.Match, f.Kind) {
			return p
		}
		if full == "" {
			full = f.Kind + ": " + f.Message
		}
		if MatchWildcard(p.Match, full) {
			return p
		}
	}
	return nil
}

// Equal reports whether two definitions are the same.
func (s *TypeSpec) Equal(o *TypeSpec) bool {
	x, err1 := s.MarshalMsg(nil)
	y, err2 := o.MarshalMsg(nil)
	return err1 == nil && err2 == nil && bytes.Equal(x, y)
}

// MatchWildcard reports whether a text is as a pattern says, in which a * stands for any text.
func MatchWildcard(pattern, text string) bool {
	first, rest, star := strings.Cut(pattern, "*")
	text, ok := strings.CutPrefix(text, first)
	if !ok || !star {
		return ok && text == ""
	}
	for {
		part, more, star := strings.Cut(rest, "*")
		if !star {
			return strings.HasSuffix(text, part)
		}
		// The first place will do: what follows has the most room behind it.
		i := strings.Index(text, part)
		if i < 0 {
			return false
		}
		text, rest = text[i+len(part):], more
	}
}

// Validate returns everything that is wrong with the definition of a type, but for its
// schema, of which only its size and depth are looked at.
func (s *TypeSpec) Validate() []FieldError {
	var errs []FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if n := len(s.Description); n > MaxDescription {
		bad("/description", "is %d bytes long; the limit is %d", n, MaxDescription)
	}
	if !isPrintable(strings.ReplaceAll(s.Description, "\n", "")) {
		bad("/description", "has a control character other than the line end")
	}
	if n := len(s.Schema); n > MaxSchema {
		bad("/schema", "is %d bytes; the limit is %d", n, MaxSchema)
	} else if d := s.Schema.Depth(); d > MaxDepth {
		bad("/schema", "is nested %d levels deep; the limit is %d", d, MaxDepth)
	}
	probe := Spec{Type: "x"}
	probe.Normalize()
	s.Defaults.ApplyTo(&probe, ^FieldSet(0))
	for _, e := range probe.Validate() {
		errs = append(errs, FieldError{Pointer: "/defaults" + e.Pointer, Detail: e.Detail})
	}
	if n := len(s.Errors); n > MaxErrorPolicies {
		bad("/errors", "has %d entries; the limit is %d", n, MaxErrorPolicies)
	}
	for i, p := range s.Errors {
		at := fmt.Sprintf("/errors/%d", i)
		if p.Match == "" || len(p.Match) > MaxErrorMatchBytes || !isPrintable(p.Match) {
			bad(at+"/match", "must be 1 to %d printable bytes: a kind of error such as \"timeout\", or a pattern with *", MaxErrorMatchBytes)
		}
		if p.Action < ErrorRetry || p.Action > ErrorSnooze {
			bad(at+"/do", "is required: retry, fail or snooze")
		}
		if p.Delay < 0 || p.Delay > MaxDuration {
			bad(at+"/delay", "is longer than a hundred years")
		}
		if p.Action == ErrorFail && p.Delay != 0 {
			bad(at+"/delay", "goes with retry and snooze: after fail nothing follows")
		}
	}
	return append(errs, s.Retention.Validate("/retention")...)
}
