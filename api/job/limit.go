package job

//go:generate go run ../../internal/msgpgen limit.go

//msgp:replace Time with:int64
//msgp:replace Duration with:int64
//msgp:replace WhenFull with:uint8
//msgp:ignore WhenFull ConstraintKey

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

// WhenFull is what becomes of a job whose turn has come while a limit is full.
type WhenFull uint8

// The zero value waits.
const (
	// QueueWhenFull waits in line.
	QueueWhenFull WhenFull = iota
	// DropWhenFull cancels the job.
	DropWhenFull
	// CancelOldest cancels the running job that was submitted first and takes its place. A job
	// never displaces one that was submitted after it.
	CancelOldest
	// KeepNewest cancels those that wait for the limit already.
	KeepNewest
)

var whenFullNames = [...]string{"queue", "drop", "cancel_oldest", "keep_newest"}

// String returns the word used in API, CLI and docs.
func (w WhenFull) String() string { return enumName(whenFullNames[:], w) }

// MarshalText implements encoding.TextMarshaler.
func (w WhenFull) MarshalText() ([]byte, error) { return []byte(w.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (w *WhenFull) UnmarshalText(text []byte) error {
	return parseEnum(whenFullNames[:], "what to do when a limit is full", text, w)
}

// Concurrency bounds how much runs at once of what names the same key.
type Concurrency struct {
	Key string `json:"key,omitempty" msg:"k"`
	// KeyFrom is an expression that Key is computed from by the node that takes a request. A
	// job has only the key.
	KeyFrom string `json:"key_from,omitempty" msg:"kf,omitempty"`
	// Limit is how many units may run at once. Zero leaves it to what is declared for the
	// key; without that there is no bound.
	Limit int `json:"limit,omitempty" msg:"l,omitempty"`
	// Units is how much of the limit the job takes; zero means 1. One that wants more than
	// there is takes all of it.
	Units    int      `json:"units,omitempty" msg:"u,omitempty"`
	WhenFull WhenFull `json:"when_full,omitempty" msg:"w,omitempty"`
}

// RateLimit is how much may start per time: N units every Per, evenly spread, of which Burst
// may start at once after a pause.
type RateLimit struct {
	N   int      `json:"n" msg:"n"`
	Per Duration `json:"per" msg:"p"`
	// Burst zero means what 20 ms give, at least 1.
	Burst int `json:"burst,omitempty" msg:"b,omitempty"`
}

// Rate bounds how much of what names the same key starts per time.
type Rate struct {
	// Key and KeyFrom are as in Concurrency.
	Key     string `json:"key,omitempty" msg:"k"`
	KeyFrom string `json:"key_from,omitempty" msg:"kf,omitempty"`
	// N zero leaves the pace to what is declared for the key; without that there is no bound.
	N     int      `json:"n,omitempty" msg:"n,omitempty"`
	Per   Duration `json:"per,omitempty" msg:"p,omitempty"`
	Burst int      `json:"burst,omitempty" msg:"b,omitempty"`
	// Units is how much of it the job takes; zero means 1.
	Units int `json:"units,omitempty" msg:"u,omitempty"`
	// WhenFull is QueueWhenFull or DropWhenFull.
	WhenFull WhenFull `json:"when_full,omitempty" msg:"w,omitempty"`
}

// Limit is that of the rate.
func (r *Rate) Limit() RateLimit { return RateLimit{r.N, r.Per, r.Burst} }

// Interval is how long one unit takes of the pace, in microseconds, rounded up; zero is no
// bound.
func (p RateLimit) Interval() int64 {
	if p.N <= 0 || p.Per <= 0 {
		return 0
	}
	return (int64(p.Per)*1000 + int64(p.N) - 1) / int64(p.N)
}

// defaultBurstMicros is what may start at once without being asked for: less would be lost to
// clocks that wake a little late.
const defaultBurstMicros = 20_000

// EffectiveBurst is how many units may start at once after a pause.
func (p RateLimit) EffectiveBurst() int64 {
	if p.Burst > 0 {
		return int64(p.Burst)
	}
	return max(1, defaultBurstMicros/max(1, p.Interval()))
}

// Constraints are the keys by which a job shares limits and turns with others.
type Constraints struct {
	Concurrency []Concurrency `msg:"c,omitempty"`
	Rate        []Rate        `msg:"r,omitempty"`
	// Fairness is the tenant whose turns the job takes.
	Fairness string `msg:"f,omitempty"`
	// Requires selects the agents that may have the job; "" is all.
	Requires string `msg:"q,omitempty"`
	// Placement says which of them gets it; "" is the least loaded.
	Placement string `msg:"p,omitempty"`
}

// ConstraintKey is claims as one text, by which jobs are grouped: those with equal claims, of
// one queue and type, wait in one line. "" is none.
type ConstraintKey string

// ConstraintKey is that of the job.
func (s *Spec) ConstraintKey() ConstraintKey {
	if len(s.Concurrency) == 0 && len(s.Rate) == 0 && s.FairnessKey == "" && s.Requires == "" && s.Placement == "" {
		return ""
	}
	c := Constraints{s.Concurrency, s.Rate, s.FairnessKey, s.Requires, s.Placement}
	b, _ := c.MarshalMsg(make([]byte, 0, 64)) // there is nothing in it that can't be encoded
	return ConstraintKey(b)
}

// Constraints is the reverse of Spec.ConstraintKey.
func (k ConstraintKey) Constraints() (c Constraints, err error) {
	if k != "" {
		_, err = c.UnmarshalMsg([]byte(k))
	}
	return c, err
}

// Limits on limits.
const (
	// MaxLimitKeysPerJob bounds how many keys of one kind a job names.
	MaxLimitKeysPerJob = 8
	// MaxLimitKey is in bytes, and so is MaxKeyFrom, of an expression for one.
	MaxLimitKey = 200
	MaxKeyFrom  = 500
	// MaxUnits bounds a limit, and what a job takes of it.
	MaxUnits = 1_000_000_000
	// MaxRatePerSecond bounds a pace: it is counted in microseconds.
	MaxRatePerSecond = 1_000_000
	// MaxWeight bounds how many turns a tenant has where another has one.
	MaxWeight = 1000
)

// Limit is what is declared for a key, or for all keys that fit a pattern. It wins over what
// jobs carry, and is in force at once for those that wait already.
type Limit struct {
	// Namespace is where it belongs; "" is the default one.
	Namespace string `json:"namespace,omitempty" msg:"ns,omitempty"`
	// Key is a key, or a pattern that ends with * and fits all keys that begin with what
	// stands before it. Each of them is counted for itself. The longest that fits counts.
	Key         string `json:"key" msg:"k"`
	Description string `json:"description,omitempty" msg:"d,omitempty"`
	// Concurrency is how many units may run at once, Rate how many may start per time; zero
	// and nil leave it to the jobs.
	Concurrency int        `json:"concurrency,omitempty" msg:"c,omitempty"`
	Rate        *RateLimit `json:"rate,omitempty" msg:"r,omitempty"`
	// Weight is how many turns those have whose fairness key it is, where others have one;
	// zero means 1.
	Weight int `json:"weight,omitempty" msg:"w,omitempty"`
	// Paused says why nothing starts that names the key; nil while it may.
	Paused *Pause `json:"paused,omitempty" msg:"p,omitempty"`
	// Rev is the log index of the newest change, pausing and resuming included.
	Rev uint64 `json:"revision,omitempty" msg:"rv"`
	// UpdatedAt is when it was declared last; zero for one that is only paused.
	UpdatedAt Time `json:"updated_at,omitempty,omitzero" msg:"ua"`
	// UpdatedBy is the name of the token with which it was changed; "" for none.
	UpdatedBy string `json:"updated_by,omitempty" msg:"ub,omitempty"`
}

// ID is the limit's among all.
func (l *Limit) ID() Key { return KeyOf(l.Namespace, l.Key) }

// Declared reports whether somebody has said how much of it there is, were it no bound. One
// that is only paused leaves that to patterns, and to the jobs.
func (l *Limit) Declared() bool { return l.UpdatedAt != 0 }

// Pattern reports whether it is for all keys that begin with prefix.
func (l *Limit) Pattern() (prefix string, ok bool) { return strings.CutSuffix(l.Key, "*") }

// ValidateLimitKey says in a clause what is wrong with the key of a limit; "" means nothing.
// Keys are any printable text, and stand in URLs.
func ValidateLimitKey(s string) string {
	switch {
	case s == "":
		return "is required"
	case len(s) > MaxLimitKey:
		return fmt.Sprintf("is %d bytes long; the limit is %d", len(s), MaxLimitKey)
	case s == "." || s == "..", !utf8.ValidString(s), !isPrintable(s):
		return "must be printable text, and neither . nor .."
	case strings.ContainsRune(s, '*'):
		return "has a *, which stands for any text in the keys of declared limits"
	}
	return ""
}

// Validate returns everything that is wrong with a declared limit.
func (l *Limit) Validate() []FieldError {
	var errs []FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	if prefix, pattern := l.Pattern(); !pattern || prefix != "" {
		if wrong := ValidateLimitKey(prefix); wrong != "" {
			bad("/key", "%s", wrong)
		}
	}
	if len(l.Description) > MaxDescription {
		bad("/description", "is %d bytes long; the limit is %d", len(l.Description), MaxDescription)
	}
	if l.Concurrency < 0 || l.Concurrency > MaxUnits {
		bad("/concurrency", "is %d; it must be 1 to %d", l.Concurrency, MaxUnits)
	}
	if l.Weight < 0 || l.Weight > MaxWeight {
		bad("/weight", "is %d; it must be 1 to %d", l.Weight, MaxWeight)
	}
	if l.Rate != nil {
		errs = append(errs, l.Rate.validate("/rate")...)
	}
	return errs
}

func (p RateLimit) validate(at string) (errs []FieldError) {
	bad := func(field, format string, args ...any) {
		errs = append(errs, FieldError{Pointer: at + field, Detail: fmt.Sprintf(format, args...)})
	}
	switch {
	case p.N < 1 || p.N > MaxUnits:
		bad("/n", "is %d; it must be 1 to %d", p.N, MaxUnits)
	case p.Per < Millisecond || p.Per > MaxDuration:
		bad("/per", "must be a duration from 1ms to a hundred years")
	case int64(p.N) > int64(p.Per)*MaxRatePerSecond/int64(Second):
		bad("/n", "is %d every %s; the limit is %d a second", p.N, p.Per, MaxRatePerSecond)
	}
	if p.Burst < 0 || p.Burst > MaxUnits {
		bad("/burst", "is %d; it must be 1 to %d", p.Burst, MaxUnits)
	}
	return errs
}

// validateLimitKeys returns what is wrong with the keys that a job names.
func (s *Spec) validateLimitKeys() []FieldError {
	if len(s.Concurrency) == 0 && len(s.Rate) == 0 && s.FairnessKey == "" {
		return nil
	}
	var errs []FieldError
	bad := func(pointer, format string, args ...any) {
		errs = append(errs, FieldError{Pointer: pointer, Detail: fmt.Sprintf(format, args...)})
	}
	keys := func(field string, n int, key func(int) (key, from string, units int, full WhenFull), most WhenFull) {
		if n > MaxLimitKeysPerJob {
			bad("/"+field, "has %d entries; the limit is %d", n, MaxLimitKeysPerJob)
			return
		}
		seen := make(map[string]bool, n)
		for i := range n {
			k, from, units, full := key(i)
			at := fmt.Sprintf("/%s/%d", field, i)
			if len(from) > MaxKeyFrom {
				bad(at+"/key_from", "is %d bytes long; the limit is %d", len(from), MaxKeyFrom)
			}
			if wrong := ValidateLimitKey(k); wrong != "" && (k != "" || from == "") {
				bad(at+"/key", "%s", wrong)
			}
			if seen[k] {
				bad(at+"/key", "is there twice")
			}
			seen[k] = k != ""
			if units < 0 || units > MaxUnits {
				bad(at+"/units", "is %d; it must be 1 to %d", units, MaxUnits)
			}
			if full > most {
				bad(at+"/when_full", "can't be %s here", full)
			}
		}
	}
	keys("concurrency", len(s.Concurrency), func(i int) (string, string, int, WhenFull) {
		c := &s.Concurrency[i]
		if c.Limit < 0 || c.Limit > MaxUnits {
			bad(fmt.Sprintf("/concurrency/%d/limit", i), "is %d; it must be 1 to %d", c.Limit, MaxUnits)
		}
		return c.Key, c.KeyFrom, c.Units, c.WhenFull
	}, KeepNewest)
	keys("rate", len(s.Rate), func(i int) (string, string, int, WhenFull) {
		r := &s.Rate[i]
		if r.N != 0 || r.Per != 0 || r.Burst != 0 {
			errs = append(errs, r.Limit().validate(fmt.Sprintf("/rate/%d", i))...)
		}
		return r.Key, r.KeyFrom, r.Units, r.WhenFull
	}, DropWhenFull)
	if s.FairnessKey != "" {
		if wrong := ValidateLimitKey(s.FairnessKey); wrong != "" {
			bad("/fairness_key", "%s", wrong)
		}
	}
	return errs
}

// Summary says the limit in a few words.
func (l *Limit) Summary() string {
	var parts []string
	if l.Concurrency > 0 {
		parts = append(parts, fmt.Sprintf("%d at once", l.Concurrency))
	}
	if l.Rate != nil {
		parts = append(parts, l.Rate.String())
	}
	if l.Weight > 0 {
		parts = append(parts, fmt.Sprintf("weight %d", l.Weight))
	}
	if len(parts) == 0 {
		return "no bound"
	}
	return strings.Join(parts, ", ")
}

// String says the pace in a few words.
func (p RateLimit) String() string {
	s := fmt.Sprintf("%d every %s", p.N, p.Per)
	if p.Burst > 0 {
		s += fmt.Sprintf(", %d at a time", p.Burst)
	}
	return s
}
