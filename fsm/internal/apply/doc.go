// Package apply computes the effect of a log entry on the replicated state. A change to the behavior
// of this package or its subpackages needs a cluster version; see docs/internals/compatibility.md.
//
// applier.go has the steps that every command goes through, components.go connects the subpackages,
// and digest.go has the checksum that nodes compare. Each subpackage imports only those before it:
//
//   - entry: the context that all components share
//   - store: job and run rows, quotas, history and the audit log
//   - jobs: submission, dispatch, control, batches, durable steps and logs
//   - runs: workflows and runs
//   - attempts: the start, progress and end of an attempt
//   - children: the jobs and runs that a job starts
//   - schedules: schedules and ticks
//   - agents: agents, identities and tokens
//   - resources: the cluster, namespaces, queues and all other resources
//
// The tests of all commands are in featuretest.
//
// # Components
//
// Each resource has a component that owns its rules, such as jobs.BatchApplier. Its
// struct lists the tables and the other components that it may use, and its commands method lists its
// handlers. All components share only an entry.Context: the log index, the time, the actor and the
// events. They are connected once, when the state is loaded, so applying an entry allocates none of them.
//
// A handler returns a *job.Error to reject its command. Permission checks that depend on stored rows
// run in the handlers too, so that the state cannot change between a check and its effect. A row that
// cannot be read is not a rejection: it aborts the entry and stops the node (see entry/abort.go).
//
// Apply contains no sentences. The message of a rejection, and any other text that apply composes, is a
// code with arguments from package fact.
//
// # Determinism
//
// Apply must be a pure function of the state and the log entry. It must not depend
// on clocks, randomness, goroutines or map iteration order. The leader makes every policy decision
// and puts it into the command, and Apply only checks preconditions and stores the result. IDs and
// sequence numbers are assigned by Apply, never by SQLite, and no stored value may depend on when a
// flush happens. A row must be identical after encoding and decoding, so an empty list must be nil.
package apply
