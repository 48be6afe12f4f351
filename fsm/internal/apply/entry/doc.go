// Package entry holds what every component of apply shares: the position, time and actor of the
// current log entry, and the effects that it has outside the tables.
//
//   - context.go, meta.go: the entry, and the state that belongs to no table
//   - handler.go: how a component declares its commands
//   - abort.go: local failures, which are not rejections
//   - events.go: the entry's events
//   - rows.go: scans of tables in a deterministic order
package entry
