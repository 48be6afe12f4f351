// Package record defines how the state machine's data is represented in SQLite: the row types that
// exist only in storage, the checksum on every document, and the keys and index columns that are
// derived from jobs and runs. It does no I/O.
//
// Everything here is part of the stored format. Every node must compute the same bytes from the
// same row, so a column may depend on the row alone, never on the clock or on when it is flushed. A
// change needs a new schema version (docs/internals/compatibility.md).
//
//   - rows.go: row types; rows_gen.go has their MessagePack code
//   - document.go, checksum.go: decoding and checksums
//   - job_columns.go, run_columns.go: index columns
//   - keys.go: primary keys, including deduplication keys
//   - job.go: values that both the state machine and its readers derive from a job
//   - size.go: estimates of memory use
//   - recent.go: counts of the last minute
//   - results.go: the recent results of job types and workflows
//   - history.go, histogram.go: the history of jobs; error_trend.go: the history of an error group
package record

//go:generate go run ../../internal/cmd/msgpgen rows.go
