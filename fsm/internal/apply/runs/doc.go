// Package runs applies the commands for workflows and their runs.
//
//   - workflow.go: definitions and versions
//   - run.go, transition.go: starting, advancing and deleting runs
//   - inbox.go, step_job.go: messages to a run
//   - chain.go, initiators.go, lock.go: what caused a run, and rollout locks
package runs
