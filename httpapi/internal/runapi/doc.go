// Package runapi serves workflow runs.
//
// Main files:
//
//   - start.go, start_bulk.go: start and delete
//   - webhooks.go: starts runs from signed webhooks
//   - read.go: get, list and explain
//   - control.go: pause, resume, cancel, retry, signals and approvals
package runapi
