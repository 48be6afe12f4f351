// Package workflow parses workflow definitions and computes the transitions of their runs.
//
// A definition is data. A run keeps the version that it started with, so later edits do not affect
// it. There is no replay: a run is one row with its steps, plus a small row for each item of a loop.
//
// [Advance] consumes the messages in a run's inbox and returns a [Transition]: the run's new state,
// and the jobs and runs to start, stop or compensate. The caller commits all of it in one log entry
// if the run is unchanged, and otherwise calls Advance again. Each step therefore starts exactly once.
//
// The package has no clock, randomness, goroutines or I/O. The same run and [Env] always produce the
// same transition.
//
//   - parse.go, parse_step.go, dependencies.go and source.go parse and validate definitions.
//   - step_*.go parse and start each kind of step.
//   - expression.go, template.go, variable.go and scope.go compile and evaluate expressions.
//   - advance.go, messages.go, schedule_steps.go and transition_steps.go compute a transition.
//   - loop.go, compensation.go, retry.go and control.go handle loops, compensation, retries of runs,
//     and pauses, cancellations and timeouts.
//   - trigger.go matches triggers; plan.go and explain.go describe runs to users.
package workflow
