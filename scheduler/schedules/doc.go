// Package schedules is the leader service that fires schedules. For each planned time, it decides
// what happens to the tick. The tick either starts a job or a workflow run, or is recorded as
// missed, skipped, queued or paused.
//
// Package cron computes the planned times from a schedule's row. The row has a cursor, which is the
// planned time of the last tick that was decided. The state machine accepts a tick only if the tick
// is later than the cursor and matches the schedule's revision. A duplicate tick from any leader
// therefore has no effect.
//
// The row also stores the time of the next tick, so a new leader starts without parsing any cron
// expressions.
//
//   - queue.go orders the schedules by due time.
//   - decide.go applies the catch-up and overlap policies.
//   - loop.go admits and proposes ticks in batches of a few megabytes.
//   - cancel.go completes the cancel_running policy for large backlogs.
package schedules
