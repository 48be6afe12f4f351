// Package referencetest holds a reference interpreter for workflows and a generator of random
// programs. Tests run each program on the interpreter and on the engine, and compare the traces.
//
// The interpreter is written from docs/reference/workflow-execution.md and imports only the
// standard library. It executes the steps recursively, in virtual time, and does not persist any
// state. If the interpreter and the engine disagree, fix the one that contradicts the document. Where the
// document omits a rare tie-break, the interpreter defines it.
//
//   - program.go, expr.go: the syntax tree, and the behavior of the simulated jobs
//   - render.go: converts a program to workflow definitions for the engine
//   - generate.go, generate_step.go, generate_events.go: generate random programs
//   - race_rules.go: the races that are invalid, and that the generator avoids
//   - scheduler.go: virtual time, and the order of simultaneous events
//   - run.go, steps.go, loops.go, rollout.go, events.go, rollback.go, retry.go: the interpreter
//   - signal_race.go: races between stored signals
//   - trace.go: searches for an order of simultaneous events that reproduces a trace
//   - shrink.go: simplifies a failing program
//
// The programs do not cover these features, which only the engine's own tests check:
//
//   - offline agents, percentages, and the options of "agents" other than "batch", "tolerate" and "between"
//   - the retry of a completed rollout, and a rollback that a user requests
//   - the rejection of a retry that would reuse an approval inside an iteration or child run
//   - "workflow" steps with "wait: false", "version" or "returns", and workflows as compensations
//   - the options of a job, including its retries and timeout, and the workflow's "defaults"
//   - the timeouts of calls and HTTP requests, and any backoff other than "fixed"
//   - "until" with a past timestamp, and an unlimited "repeat" without "until"
//   - approvals with "count", "by" or "form"
//   - built-in events, an "event.if" that fails, and a feed that has dropped old events
//   - triggers, schedules and "concurrency"
//   - commands that are sent to a job, iteration or child run
//   - error patterns with wildcards, and all size and chain limits
package referencetest
