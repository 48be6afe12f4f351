// Package workflowapi serves workflow definitions. Package runapi serves their runs.
//
// Main files:
//
//   - workflows.go: list, get, validate, put and delete
//   - plan.go: dry runs
//   - diff.go: differences between versions
package workflowapi
