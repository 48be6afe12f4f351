// Package query lists and searches the rows of the state machine. Get a [Reader] from
// fsm.Machine.Query.
//
// Queries use SQLite's indexes, so they may miss changes since the last flush. To see all changes,
// call fsm.Machine.Flush first or follow the feed. Tests compare the plans of frequent queries with
// testdata/plans.txt.
//
//   - reader.go: locking and helpers that all queries share
//   - jobs.go: listing and counting jobs
//   - search.go, search_source.go: choosing indexes for a filter and merging their results
//   - ready.go, due.go: pending, scheduled, expiring and active jobs, for the scheduler
//   - finished.go: finished jobs, for retention
//   - dead_letters.go: groups of dead letters
//   - history.go, history_range.go: job counts and durations over time, and the gaps in them
//   - logs.go: job logs
//   - artifacts.go, artifact_references.go: artifacts, and the rows that keep them from expiring
//   - listing.go: paging through batches and runs
//   - batches.go, runs.go, run_tree.go, ticks.go: batches, runs and schedule history
//   - steps.go: the steps and children of a job; pins.go: the versions that jobs are pinned to
package query
