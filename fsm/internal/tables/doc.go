// Package tables holds the state machine's tables in memory and writes their changes to SQLite.
//
// A resident table, such as the schedules table, is entirely in memory. A cached table, such as the
// jobs table, keeps only its dirty rows and a bounded number of clean rows in memory. It loads
// other rows by key when they are needed.
//
// A new table needs a migration, a field in [Set] and a definition in definitions.go. The table is then
// automatically loaded, flushed, hashed and counted against the memory limits.
//
//   - set.go: all tables and the steps of a flush; definitions.go: the list of tables
//   - live.go: the locks that protect readers
//   - table.go, counters.go: the generic tables; spec.go: their SQL
//   - jobs.go, job_rows.go, job_payloads.go: writing jobs; keys.go: idempotency and deduplication keys
//   - queues.go, type_counts.go, error_groups.go, results.go, history.go: counters
//   - batches.go, runs.go, steps.go: tables with index columns
package tables
