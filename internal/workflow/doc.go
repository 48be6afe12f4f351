// Package workflow parses workflow definitions and computes the transitions of workflow runs.
//
// A definition is data, not code. A run keeps the version of the definition that it started with,
// so later edits do not affect the run. A run's state is stored directly and is never rebuilt by
// replaying its history. One row holds the run and its steps. Each item of a loop has a small row
// of its own.
//
// [Advance] consumes the messages in a run's inbox and returns a [Transition]. The Transition holds
// the run's new state. It also lists the jobs and child runs to start, stop or compensate. The
// caller commits the whole Transition in one log entry. If another transition was committed first,
// the caller discards this one and calls Advance again. Each step therefore starts exactly once.
// Messages that arrive in the meantime stay in the inbox for the next transition.
//
// docs/reference/workflow-execution.md specifies the behavior.
//
// The package has no clock, randomness, goroutines or I/O. The same run and [Env] always produce
// the same transition.
//
//   - parse.go, parse_step.go, dependencies.go and source.go parse and validate definitions.
//   - race_waits.go rejects races whose result would depend on how deeply a wait is nested.
//   - shell_expressions.go rejects expressions in scripts.
//   - step_*.go parse and start each kind of step.
//   - expression.go, template.go, variable.go and scope.go compile and evaluate expressions.
//   - advance.go computes a transition, and evaluator.go holds its state. model.RunPhase defines a run's lifecycle.
//   - lists.go walks the tree of steps. attempts.go starts, retries, catches and ends one step.
//   - finally.go runs the finally steps of a step.
//   - loop.go, compensation.go and retry.go handle loops, rollbacks and retries of runs.
//     durable_work.go finds the durable steps that a retry would repeat.
//   - rollout.go runs a step on many agents in batches. rollout_select.go selects the agents,
//     rollout_options.go orders them and sizes the batches, and rollout_targets.go reports their status.
//     rollout_reopen.go rolls back and retries targets.
//   - outputs.go and items.go store and read data that does not fit into the run's row.
//   - signals.go, signal_queue.go, approvals.go and events.go deliver what waiting steps wait for.
//   - control.go handles pauses and cancellations. timers.go orders timeouts and delays among the messages.
//   - abort.go ends a run without its cleanup, after a termination or a permanent error.
//   - trigger.go matches triggers.
//   - plan.go and explain.go describe runs to users.
package workflow
