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
// have no effect. A new message does not make a shard's transition stale; it waits for the next one.
//
// A new leader first processes the runs that have messages. A run that is only waiting uses no
// memory, because its wake-up time is stored in its row.
//
// A transition takes this path:
//
//  1. A message (service.go) or a timer (wakeups.go) puts the run into the queue of its shard (shard.go).
//  2. plan (transition.go) runs the engine, which reads through env.go, and builds the command (command.go). Its
//     outcome is either ready, or names what the run must wait for. A permanent error aborts the run (abort.go).
//     size.go and disk.go hold the limits.
//  3. commit (commit.go) proposes the command. watchRun then arranges what the run waits for next.
//
// To save a commit, PrepareEntry (prepare.go) calls plan early, for the log entry that causes the transition. This is
// called inline planning. If the outcome is ready, the command joins that entry, and is applied unless the run has
// advanced or received another message by then. In all other cases, the run starts at step 1.
//
// The other files serve particular features:
//
//   - concurrency.go admits runs that share a concurrency key.
//   - actions.go executes call and notify steps. targets.go and target_jobs.go watch the agents of rollouts.
//   - action_claim.go and handover.go keep a change of leader from repeating or losing a request.
//   - pending_stops.go gives cancellations and pauses priority over new work.
//   - event_waits.go and event_matcher.go deliver events to waiting steps.
//   - triggers.go starts runs in response to events, trigger_set.go loads the triggers, and
//     event_origin.go keeps a workflow from triggering itself.
//   - authorize.go checks the permissions of definitions, steps, triggers and votes.
//   - definitions.go caches parsed definitions. messages.go validates users' messages to runs.
package runs
