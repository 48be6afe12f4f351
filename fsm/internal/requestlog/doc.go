// Package requestlog makes requests idempotent. It stores the result of each command that has a
// request ID, so a repeated request gets its first result instead of being applied twice. It is part
// of the replicated state and must be deterministic. See docs/decisions/0011-requests.md.
//
// The results of one log entry are one row in SQLite. Only an index of about 10 bytes per request is
// in memory.
//
//   - log.go: replaying, recording and expiring results
//   - index.go: the index
//   - store.go, encoding.go: the rows
//   - check.go: checking the rows
package requestlog
