// Package job defines Orrery's resources and value types: jobs, attempts, queues, schedules,
// batches, agents, workflows, runs and events, and the IDs, times, durations, labels and errors
// that they contain. The responses in package api embed these resources.
//
// The server stores the same structs, encoded as MessagePack according to their msg tags. Fields
// tagged json:"-" and the generated MessagePack methods belong to the server. They are always zero
// in a response and are not covered by the compatibility promise. Stored values are immutable:
// copy one before you change it.
//
// A job passes through these states:
//
//	           submit                  dispatch              start
//	scheduled ───────▶ pending ─────────────────▶ dispatched ─────▶ running
//	    ▲     ready       ▲                            │               │
//	    └─── retry later ─┴──── retry, lost, revoked ──┴───────────────┤
//	                                                                   ▼
//	                       completed | failed | timed_out | cancelled | expired
//
// There is one file for each resource. The main ones are:
//
//   - job.go: [Job], and [Spec], the stored form of a submission
//   - state.go: [State]
//   - values.go: [Time], [Duration], [JSON] and [Labels]
//   - errors.go: [Error] and the sentinel errors
//   - event.go: [Event] and the event types
//
// The package does no I/O and reads no clock. Validation, defaults and the state transition table
// are in internal/model.
package job
