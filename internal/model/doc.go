// Package model holds the server's rules for the resources in package job, and the stored types
// that never appear in the API. It does no I/O and reads no clock.
//
// The main files are:
//
//   - transitions.go: the table of allowed job state transitions
//   - validate_*.go: defaults and validation of jobs, limits, batches, types and schedules
//   - template.go and type_policy.go: creating a job from a template and its type's defaults
//   - filter.go: the filter that selects jobs in lists and bulk operations
//   - settings.go and system_limit_table.go: configurable settings and fixed limits
//   - constraints.go, paused_keys.go and placement.go: inputs of the scheduler
//   - run_transition.go: one recorded change to a workflow run
//   - row_updates.go and size.go: helpers that edit stored rows and estimate their size
//   - error_group.go: grouping dead letters by error message
package model
