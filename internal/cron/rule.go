package cron

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// Config says when a rule fires.
type Config struct {
	// Expressions are joined: the rule fires when any of them does, and an
	// instant that several name counts once. There is at least one, at most
	// MaxExpressions.
	Expressions []string
	// Zone is an IANA name such as "Europe/Berlin"; "" means UTC.
	Zone string
	// HashKey is what H is hashed from, usually the name of the schedule.
	HashKey string
	// IntervalAnchor is the first tick of an "@every" without a "from" of its own; it is
	// cut to whole seconds. Zero means the Unix epoch.
	IntervalAnchor time.Time
	// Start and End bound the ticks: none before Start, none at End or later.
	// Zero means unbounded.
	Start, End time.Time
	// Exclude are times to leave out: dates, yearly dates, weekly windows. At
	// most MaxExclusions.
	Exclude []string
}

// Limits on what a rule may be made of. They keep the time that Next takes
// bounded, see there.
const (
	MaxExpressions = 64
	MaxExclusions  = 1000
	// MaxExpressionBytes is in bytes and counts for each expression and exclusion.
	MaxExpressionBytes = 1024
)

// Rule is a set of instants, its ticks. It is immutable and safe for concurrent
// use.
type Rule struct {
	tickSources []tickSource
	zone        zone
	exclusions  exclusions
	// startUnix and endUnix bound the ticks: startUnix <= t < endUnix.
	startUnix, endUnix int64
	config             Config
}

// tickSource is one expression of a rule.
type tickSource interface {
	// next returns the first tick later than after and the civil time that it
	// was planned for, both in seconds; ok is false when there is none.
	next(after int64) (tick, planned int64, ok bool)
	// String is the expression in its plainest form: names are numbers, hashed
	// values stand in place of H.
	String() string
	// describe says the same in words, without the zone.
	describe() string
}

// Instants outside are never ticks: the years 1 to 9999, which every format of a
// time can write.
const (
	minUnixTime = -62135596800
	maxUnixTime = 253402300799
)

// New makes a rule of cfg. The error is an *Error that lists all faults.
func New(cfg Config) (*Rule, error) {
	r := &Rule{config: cfg, startUnix: minUnixTime, endUnix: maxUnixTime + 1}
	r.config.Expressions = slices.Clone(cfg.Expressions)
	r.config.Exclude = slices.Clone(cfg.Exclude)

	var zoneProblem string
	r.zone, zoneProblem = loadZone(cfg.Zone)
	excluded, excludeErrs := parseExclusions(cfg.Exclude)
	r.exclusions = excluded
	terms, fieldErrs := r.parseExpressions(cfg)
	r.tickSources = terms
	if zoneProblem != "" {
		fieldErrs = append(fieldErrs, FieldError{Field: FieldZone, Index: -1, Message: zoneProblem})
	}
	fieldErrs = append(fieldErrs, r.setBounds(cfg)...)
	fieldErrs = append(fieldErrs, excludeErrs...)
	if len(fieldErrs) > 0 {
		return nil, &Error{FieldErrors: fieldErrs}
	}
	return r, nil
}

// setBounds sets startUnix and endUnix, and validates the bounds and the anchor.
func (r *Rule) setBounds(cfg Config) (fieldErrs []FieldError) {
	if !cfg.Start.IsZero() {
		r.startUnix = max(r.startUnix, ceilUnix(cfg.Start))
	}
	if !cfg.End.IsZero() {
		r.endUnix = min(r.endUnix, ceilUnix(cfg.End))
	}
	if !cfg.Start.IsZero() && !cfg.End.IsZero() && !cfg.Start.Before(cfg.End) {
		fieldErrs = append(fieldErrs, FieldError{Field: FieldEnd, Index: -1, Message: fmt.Sprintf(
			"the end %s is not later than the start %s", formatRFC3339(cfg.End), formatRFC3339(cfg.Start))})
	}
	if a := cfg.IntervalAnchor; !a.IsZero() && (a.Unix() < minUnixTime || a.Unix() > maxUnixTime) {
		fieldErrs = append(fieldErrs, FieldError{Field: FieldAnchor, Index: -1, Message: "the anchor is not in the years 1 to 9999"})
	}
	return fieldErrs
}

// parseExpressions reads the expressions; zone and exclusions are there already.
func (r *Rule) parseExpressions(cfg Config) (terms []tickSource, fieldErrs []FieldError) {
	switch n := len(cfg.Expressions); {
	case n == 0:
		return nil, []FieldError{{Field: FieldExpressions, Index: -1, Message: `has no expression in it: write at least one, such as "0 9 * * MON-FRI"`}}
	case n > MaxExpressions:
		return nil, []FieldError{{Field: FieldExpressions, Index: -1, Message: fmt.Sprintf("%d expressions, but a rule has at most %d", n, MaxExpressions)}}
	}
	var anchor int64
	if !cfg.IntervalAnchor.IsZero() {
		anchor = cfg.IntervalAnchor.Unix()
	}
	for i, text := range cfg.Expressions {
		p := parser{text: text, expressionIndex: i, hashKey: cfg.HashKey, zone: r.zone, defaultAnchorUnix: anchor, exclusions: &r.exclusions}
		if t := p.parseExpression(); t != nil {
			terms = append(terms, t)
		}
		fieldErrs = append(fieldErrs, p.errors...)
	}
	return terms, fieldErrs
}

// Next returns the first tick strictly later than after, in UTC and in whole
// seconds. When there is none, ok is false, and stays so for every later after.
//
// It allocates nothing and is bounded. A rule of cron expressions fires never
// again when it has no tick for 100 years, years that a dated exclusion
// removes not counted: the longest gap without exclusions is 40 years (February's
// fifth Monday). An "@every" also ends when 100,000 of its ticks in a row
// fall into exclusions that don't touch each other. Nothing fires after the year
// 9999.
func (r *Rule) Next(after time.Time) (next time.Time, ok bool) {
	t, ok := r.next(floorUnix(after))
	if !ok {
		return time.Time{}, false
	}
	return time.Unix(t, 0).UTC(), true
}

func (r *Rule) next(after int64) (int64, bool) {
	after = max(after, r.startUnix-1)
	best := r.endUnix
	for _, term := range r.tickSources {
		if t, _, ok := term.next(after); ok && t < best {
			best = t
		}
	}
	return best, best < r.endUnix
}

// Location returns the rule's time zone.
func (r *Rule) Location() *time.Location { return r.zone.loc }

// Expressions returns the rule's expressions in their plainest form: numbers
// instead of names, the hashed value instead of H, "@at" in UTC. A rule made of
// them, with the same zone, anchor, bounds and exclusions, has the same ticks.
func (r *Rule) Expressions() []string {
	list := make([]string, len(r.tickSources))
	for i, t := range r.tickSources {
		list[i] = t.String()
	}
	return list
}

// floorUnix and ceilUnix round t to Unix seconds, clamped to just outside the range of valid ticks.
func floorUnix(t time.Time) int64 { return min(max(t.Unix(), minUnixTime-1), maxUnixTime+1) }

func ceilUnix(t time.Time) int64 {
	s := floorUnix(t)
	if t.Nanosecond() > 0 && s <= maxUnixTime {
		s++
	}
	return s
}

// formatRFC3339 writes an instant the way the API does.
func formatRFC3339(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// Names of the fields of Config, as FieldError has them.
const (
	FieldExpressions = "expressions"
	FieldZone        = "zone"
	FieldAnchor      = "anchor"
	FieldEnd         = "end"
	FieldExclude     = "exclude"
)

// FieldError is one thing that is wrong with a Config.
type FieldError struct {
	// Field is one of the constants above.
	Field string
	// Index is the place in a list, -1 when the fault is not in one of its
	// strings.
	Index int
	// Offset is where in the string the fault is, in bytes from its start. It is
	// at most the string's length.
	Offset int
	// Message says what is wrong and what to write instead, without a final stop.
	Message string
}

// Error lists everything that is wrong with a Config, in its order.
type Error struct{ FieldErrors []FieldError }

// Error returns all faults with their places.
func (e *Error) Error() string {
	var b strings.Builder
	for i, f := range e.FieldErrors {
		if i > 0 {
			b.WriteString("; ")
		}
		b.WriteString(f.Field)
		if f.Index >= 0 {
			fmt.Fprintf(&b, "[%d] at byte %d", f.Index, f.Offset)
		}
		b.WriteString(": ")
		b.WriteString(f.Message)
	}
	return b.String()
}
