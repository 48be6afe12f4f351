// Package runapi serves workflow runs.
//
// Main files:
//
//   - start.go, start_bulk.go: start and delete
//   - webhooks.go: starts runs from signed webhooks
//   - read.go: get, list and explain
//   - timeline.go, timeline_spans.go: the wait and run times of steps and loop items
//   - control.go: pause, resume, cancel, retry, signals and approvals
package runapi
