// Package job defines Orrery's resources and value types: jobs, attempts, queues, schedules,
// batches, agents, workflows, runs and events, and the IDs, times, durations, labels and errors
// that they contain. The responses in package api embed these resources.
//
// The resources are generated from the server's stored rows and omit their internal fields. Small value
// types, such as [Retry] and [Labels], are shared with those rows. Their msg tags are input to a code
// generator, and are not covered by the compatibility promise.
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
// The enums, limits and value types of a resource are in the file named after it. The main files are:
//
//   - resources_gen.go: [Job], [Spec], [Schedule], [Run], [Event] and the other resources
//   - state.go: [State]
//   - values.go: [Time], [Duration], [JSON] and [Labels]
//   - errors.go: [Error] and the sentinel errors
//   - advice.go, action.go, action_kinds.go: [Advice], and each [Action] that it can suggest
//   - event.go: the event types
//
// The package does no I/O and reads no clock. Validation, defaults and the state transition table
// are in internal/model.
package job
