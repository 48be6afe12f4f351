// Package model defines the stored rows, such as [Job], [Schedule] and [Run], and the server's
// rules for them. It does no I/O and reads no clock.
//
// Rows are encoded as MessagePack according to their msg tags. Rows are immutable, so copy a row
// before you change it.
//
// A declaration marked //apigen:public is also part of the API. The internal/cmd/apigen tool copies
// such a declaration to package job. The copy omits the fields tagged json:"-", and keeps only the
// first paragraph of each comment. A row's Public method converts the row to the copied type. The
// row and the converted value encode to the same JSON.
//
// Each row is in the file named after it. The other main files are:
//
//   - key.go: the keys by which named rows are stored
//   - transitions.go: the table of allowed job state transitions
//   - validate_*.go: defaults and validation of jobs, limits, batches, types and schedules
//   - template.go and type_policy.go: creating a job from a template and its type's defaults
//   - filter.go: the filter that selects jobs in lists and bulk operations
//   - settings.go and system_limit_table.go: configurable settings and fixed limits
//   - constraints.go, paused_keys.go and placement.go: inputs of the scheduler
//   - durable_steps.go, step_ledger.go and child_waits.go: a job's steps and children
//   - run_transition.go: one recorded change to a workflow run
//   - row_updates.go and size.go: helpers that edit stored rows and estimate their size
//   - error_group.go: grouping dead letters by error message
package model
