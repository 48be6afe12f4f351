// Package runs applies the commands for workflows and their runs, and those that end a job's attempt.
//
//   - workflow.go: definitions and versions
//   - run.go, transition.go: starting, advancing and deleting runs
//   - inbox.go, step_job.go: messages to a run
//   - chain.go, initiators.go, lock.go: what caused a run, and rollout locks
//   - attempt.go: the end of an attempt, which can carry its run's next transition
package runs
