// Package referencetest holds a reference interpreter for workflows and a generator of random
// programs. Tests run each program on the interpreter and on the engine, and compare the traces.
//
// The interpreter is written from docs/reference/workflow-execution.md and imports only the
// standard library. It executes the steps recursively, in virtual time, and does not persist any
// state. If the interpreter and the engine disagree, fix the one that contradicts the document.
//
//   - program.go, expr.go: the syntax tree, and the behavior of the simulated jobs
//   - render.go: converts a program to workflow definitions for the engine
//   - generate.go, generate_step.go: generate random programs
//   - race_rules.go: the races that are invalid, and that the generator avoids
//   - scheduler.go: virtual time, and the order of simultaneous events
//   - run.go, steps.go, loops.go, rollback.go, retry.go: the interpreter
//   - trace.go: searches for an order of simultaneous events that reproduces a trace
//   - shrink.go: simplifies a failing program
package referencetest
