// Package jobs applies the commands that create, dispatch and control jobs. The end of an attempt is
// in package attempts, because it can carry a run's next transition.
//
//   - submit*.go, dry_run.go, dedup*.go, dependencies.go, batch*.go: new jobs and their relations
//   - dispatch.go, sticky.go, limit.go, type.go: starting an attempt
//   - control.go, edit.go, pause.go, operation.go: an operator's changes
//   - step*.go: durable steps
//   - log*.go: job logs
//   - output*.go: stored output, and the part of it that a retry keeps
package jobs
