// Package job holds the words of Orrery's domain: what a job, an attempt, a
// queue, a schedule, an agent and an event are, which states a job passes through,
// and the kinds of error that every layer speaks of.
//
// It is a leaf: it imports nothing of Orrery, does no I/O and reads no clock.
// The same structs are stored as rows, carried in the log and on the wire
// (MessagePack, generated), and shown by the HTTP API (JSON).
//
// A job's life, as the table in state.go has it:
//
//	           submit                  dispatch              start
//	scheduled ───────▶ pending ─────────────────▶ dispatched ─────▶ running
//	    ▲     ready       ▲                            │               │
//	    └─── retry later ─┴──── retry, lost, revoked ──┴───────────────┤
//	                                                                   ▼
//	                       completed | failed | timed_out | cancelled | expired
//
// Rows are immutable: whoever changes one makes a copy first.
package job

//go:generate go run ../../internal/msgpgen job.go
//go:generate go run ../../internal/msgpgen unique.go
//go:generate go run ../../internal/msgpgen depend.go
//go:generate go run ../../internal/msgpgen values.go
//go:generate go run ../../internal/msgpgen schedule.go
//go:generate go run ../../internal/msgpgen agent.go
//go:generate go run ../../internal/msgpgen settings_row.go
//go:generate go run ../../internal/msgpgen errors.go
