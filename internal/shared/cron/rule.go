package cron

import (
	"fmt"
	"slices"
	"sort"
	"strings"
	"time"
)

// Config specifies when a rule fires.
type Config struct {
	// Expressions holds from 1 to MaxExpressions expressions. The rule fires whenever any of them
	// matches. An instant that matches several expressions is a single tick.
	Expressions []string
	// Zone is an IANA time zone name such as "Europe/Berlin". The default is UTC.
	Zone string
	// HashKey is hashed to select a value for each "H" in the expressions. It is usually the name
	// of the schedule.
	HashKey string
	// IntervalAnchor is the first tick of an "@every" expression that has no "from" clause. It is
	// truncated to whole seconds. The zero value means the Unix epoch.
	IntervalAnchor time.Time
	// Start and End restrict the ticks to the interval [Start, End). A zero value means no bound.
	Start, End time.Time
	// Exclude lists the dates, yearly dates and weekly time windows in which the rule does not
	// fire. It may have at most MaxExclusions entries.
	Exclude []string
}

// Limits on the size of a Config. They bound the running time of [Rule.Next].
const (
	MaxExpressions = 64
	MaxExclusions  = 1000
	// MaxExpressionBytes is the maximum length of each expression and each exclusion.
	MaxExpressionBytes = 1024
)

// Rule is a compiled schedule. The instants at which it fires are called ticks. A Rule is immutable
// and safe for concurrent use.
type Rule struct {
	tickSources []tickSource
	zone        zone
	exclusions  exclusions
	// Every tick t satisfies startUnix <= t < endUnix.
	startUnix, endUnix int64
	config             Config
}

// tickSource is one expression of a rule.
type tickSource interface {
	// next returns the first tick later than the given time, or false if there is none. The
	// argument and the tick are in Unix seconds. It also returns the wall-clock time for which the
	// tick was planned.
	next(after int64) (tick, planned int64, ok bool)
	// String returns the expression in canonical form, in which month names, weekday names and "H"
	// are replaced by numbers.
	String() string
	// describe returns an English description of the expression, without the zone.
	describe() string
}

// Ticks are limited to the years 1 to 9999, which every timestamp format can represent.
const (
	minUnixTime = -62135596800
	maxUnixTime = 253402300799
)

// New compiles cfg into a rule. If cfg is invalid, the error is an [*Error] that lists all
// problems.
func New(cfg Config) (*Rule, error) {
	r := &Rule{config: cfg, startUnix: minUnixTime, endUnix: maxUnixTime + 1}
	r.config.Expressions = slices.Clone(cfg.Expressions)
	r.config.Exclude = slices.Clone(cfg.Exclude)

	var zoneProblem string
	r.zone, zoneProblem = loadZone(cfg.Zone)
	excluded, excludeErrs := parseExclusions(cfg.Exclude)
	r.exclusions = excluded
	sources, fieldErrs := r.parseExpressions(cfg)
	r.tickSources = sources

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
		fieldErrs = append(fieldErrs, FieldError{
			Field: FieldEnd,
			Index: -1,
			Message: fmt.Sprintf(
				"the end time %s must be after the start time %s", formatRFC3339(cfg.End), formatRFC3339(cfg.Start)),
		})
	}
	anchor := cfg.IntervalAnchor.Unix()
	outOfRange := anchor < minUnixTime || anchor > maxUnixTime
	if !cfg.IntervalAnchor.IsZero() && outOfRange {
		fieldErrs = append(fieldErrs, FieldError{
			Field:   FieldAnchor,
			Index:   -1,
			Message: "the interval anchor is out of range; use a year from 1 to 9999",
		})
	}
	return fieldErrs
}

// parseExpressions parses cfg.Expressions. r.zone and r.exclusions must already be set.
func (r *Rule) parseExpressions(cfg Config) (sources []tickSource, fieldErrs []FieldError) {
	switch n := len(cfg.Expressions); {
	case n == 0:
		return nil, []FieldError{{
			Field:   FieldExpressions,
			Index:   -1,
			Message: `at least one expression is required, such as "0 9 * * MON-FRI"`,
		}}
	case n > MaxExpressions:
		return nil, []FieldError{{
			Field:   FieldExpressions,
			Index:   -1,
			Message: fmt.Sprintf("the schedule has %d expressions; the limit is %d", n, MaxExpressions),
		}}
	}

	var anchor int64
	if !cfg.IntervalAnchor.IsZero() {
		anchor = cfg.IntervalAnchor.Unix()
	}
	for i, text := range cfg.Expressions {
		p := parser{
			text:              text,
			field:             FieldExpressions,
			index:             i,
			hashKey:           cfg.HashKey,
			zone:              r.zone,
			defaultAnchorUnix: anchor,
			exclusions:        &r.exclusions,
		}
		if source := p.parseExpression(); source != nil {
			sources = append(sources, source)
		}
		fieldErrs = append(fieldErrs, p.errors...)
	}
	return sources, fieldErrs
}

// Next returns the first tick strictly later than the given time. The tick is in UTC and in whole
// seconds. If the rule has no more ticks, Next returns false, as it then does for every later time.
//
// Next does not allocate, and its search is bounded:
//
//   - The search gives up on a cron expression that has no tick for 100 years, not counting
//     excluded date ranges. Without exclusions, the longest possible gap is 40 years (the fifth
//     Monday of February).
//   - The search gives up on an "@every" expression after skipping 100,000 excluded periods.
//   - There are no ticks after the year 9999.
func (r *Rule) Next(after time.Time) (next time.Time, ok bool) {
	t, ok := r.next(floorUnix(after))
	if !ok {
		return time.Time{}, false
	}
	return time.Unix(t, 0).UTC(), true
}

func (r *Rule) next(after int64) (int64, bool) {
	after = max(after, r.startUnix-1)
	earliest := r.endUnix
	for _, source := range r.tickSources {
		if tick, _, ok := source.next(after); ok && tick < earliest {
			earliest = tick
		}
	}
	return earliest, earliest < r.endUnix
}

// LongestGap returns the longest time between two consecutive ticks in the four years that follow the
// first tick after from. It returns zero if there are fewer than two ticks.
//
// To bound its cost, it examines only the first gaps one by one. After that, it skips to the last tick of
// the next 12 hours before it measures each gap. That still finds every gap of more than 12 hours.
func (r *Rule) LongestGap(from time.Time) time.Duration {
	const horizon, stride, exactSearches = 4 * 366 * 24 * 3600, 12 * 3600, 20_000

	var longest time.Duration
	tick, _ := r.next(floorUnix(from))
	end := tick + horizon
	for searches := 0; tick < end; searches += len(r.tickSources) {
		if searches > exactSearches {
			tick = r.lastTickWithin(tick, stride)
		}
		next, ok := r.next(tick)
		if !ok {
			break
		}
		longest = max(longest, time.Unix(next, 0).Sub(time.Unix(tick, 0)))
		tick = next
	}
	return longest
}

// lastTickWithin returns the last tick that is at most the given number of seconds after tick.
func (r *Rule) lastTickWithin(tick int64, seconds int) int64 {
	// Find the earliest time from which the next tick lies beyond the range. That time is the last tick in it.
	return tick + int64(sort.Search(seconds, func(i int) bool {
		next, ok := r.next(tick + int64(i))
		return !ok || next > tick+int64(seconds)
	}))
}

// Location returns the rule's time zone.
func (r *Rule) Location() *time.Location { return r.zone.loc }

// Expressions returns the rule's expressions in canonical form. Month names, plain weekdays and "H"
// are replaced by numbers, and "@at" times are in UTC. Compiling the result with the same zone,
// anchor, bounds and exclusions produces a rule with the same ticks.
func (r *Rule) Expressions() []string {
	expressions := make([]string, len(r.tickSources))
	for i, source := range r.tickSources {
		expressions[i] = source.String()
	}
	return expressions
}

// floorUnix and ceilUnix round t to Unix seconds, clamped to just outside the range of valid ticks.
func floorUnix(t time.Time) int64 { return min(max(t.Unix(), minUnixTime-1), maxUnixTime+1) }

func ceilUnix(t time.Time) int64 {
	seconds := floorUnix(t)
	if t.Nanosecond() > 0 && seconds <= maxUnixTime {
		seconds++
	}
	return seconds
}

// formatRFC3339 formats t as an RFC 3339 timestamp in UTC.
func formatRFC3339(t time.Time) string { return t.UTC().Format(time.RFC3339) }

// Values of FieldError.Field, which identify the fields of Config.
const (
	FieldExpressions = "expressions"
	FieldZone        = "zone"
	FieldAnchor      = "anchor"
	FieldEnd         = "end"
	FieldExclude     = "exclude"
)

// FieldError describes one validation error in a Config.
type FieldError struct {
	// Field identifies the invalid field, for example FieldExpressions.
	Field string
	// Index is the index of the invalid entry in Expressions or Exclude, or -1 if the error is not
	// about a single entry.
	Index int
	// Offset is the byte offset of the error in the entry. It is at most the entry's length.
	Offset int
	// Message describes the problem and how to fix it. It has no final period.
	Message string
}

// Error lists all validation errors in a Config, in field order.
type Error struct{ FieldErrors []FieldError }

// Error returns the messages of all field errors, each preceded by its field and position.
func (e *Error) Error() string {
	var b strings.Builder
	for i, fieldErr := range e.FieldErrors {
		switch {
		case strings.HasSuffix(b.String(), "?"): // the previous message ended with "did you mean …?"
			b.WriteString(" ")
		case i > 0:
			b.WriteString("; ")
		}

		b.WriteString(fieldErr.Field)
		if fieldErr.Index >= 0 {
			fmt.Fprintf(&b, "[%d] at byte %d", fieldErr.Index, fieldErr.Offset)
		}
		b.WriteString(": ")
		b.WriteString(fieldErr.Message)
	}
	return b.String()
}
