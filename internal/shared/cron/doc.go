// Package cron computes when a schedule fires.
//
// [New] compiles expressions, a time zone and exclusions into a [Rule], or returns errors with
// positions and hints. Besides cron expressions, it accepts forms such as "@every 90s" and "@at
// 2027-01-01T09:00". [Rule.Next] returns the first tick after an instant. docs/reference/cron.md
// describes the syntax.
//
// # Civil times and instants
//
// An instant is an absolute point in time. A civil time is a date and time on the wall clock in the
// rule's zone. Civil times are counted as if the zone were UTC, so even a day that the zone skipped
// has civil times.
//
// A cron expression is a set of civil times. These map to instants in one of two ways:
//
//   - An expression has fixed hours if it matches fewer than 24 hours and has no "*" or "*/n" in
//     its minutes or seconds. Each civil time fires at the first instant at which the clock shows
//     that time or a later time. If a clock change skips a time, that time fires immediately after
//     the gap. A repeated time fires only on its first occurrence. Civil times that map to the same
//     instant produce one tick.
//   - Any other expression follows elapsed time, as in Vixie cron. It fires whenever the clock
//     shows a time in the set. A repeated hour fires twice, and a skipped hour does not fire.
//
// "@every" counts elapsed seconds.
//
// For an expression with fixed hours, exclusions are checked against the planned civil time. For
// other expressions, they are checked against the time that the clock shows at the tick.
//
// # Search
//
// A zone's history is a sequence of periods with a constant offset. Next usually looks up one or
// two periods. The rest of its work is a search through bit sets of days, hours, minutes and
// seconds.
//
// The package never reads the clock. It uses the system's zone data, or the embedded data if the
// system has none.
//
// # Files
//
//   - rule.go: the API.
//   - parse.go, parse_field.go, parse_exclude.go: the syntax.
//   - calendar.go, calendar_next.go, interval.go, exclude.go, zone.go: finding the next tick.
//   - hash.go: H and jitter.
//   - describe.go, format.go, warnings.go: descriptions, the canonical form and warnings.
package cron
