// Package runs is the leader service that advances workflow runs.
//
// Each run has an inbox in its row. Everything that happens to the run, such as the end of a job or
// a cancellation, is appended to the inbox as a message. The service passes the run to package
// workflow, which computes a transition. The service then proposes the transition together with the
// jobs that the transition starts:
//
//	job ends ──▶ inbox ──▶ workflow.Advance ──▶ AdvanceRun (transition and jobs) ──▶ log
//
// A transition is computed from a particular state of the run. If another transition has changed
// that state in the meantime, the state machine rejects the stale transition. Duplicates therefore
// have no effect.
//
// A new leader first processes the runs that have messages. A run that is only waiting uses no
// memory, because its wake-up time is stored in its row.
//
//   - service.go, shard.go and wakeups.go queue the runs that have work.
//   - transition.go computes and commits transitions. env.go provides the data for the computation.
//   - prepare.go adds a transition to the log entry that causes the transition.
//   - size.go, disk.go and abort.go limit transitions. They also fail a run that
//     exceeds a limit.
//   - concurrency.go admits runs that share a concurrency key.
//   - actions.go executes call and notify steps. targets.go handles unreachable agents.
//   - event_waits.go and event_matcher.go deliver events to waiting steps.
//   - triggers.go starts runs in response to events.
//   - authorize.go checks the permissions of definitions, steps, triggers and votes.
//   - definitions.go caches parsed definitions. messages.go validates users' messages to runs.
package runs
