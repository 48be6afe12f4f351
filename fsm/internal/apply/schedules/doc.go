// Package schedules applies the commands for schedules and their ticks.
//
//   - schedule.go: definitions; pause.go: pauses and maintenance windows
//   - authorize.go: the permission check on stored schedules
//   - tick.go: ticks that the leader fires
//   - turns.go: the overlap policy for retries, manual runs and backfills
//   - stragglers.go: descendants that outlive a job or run and keep its turn; tree.go: the search for them
//   - reroute.go: replacing the unstarted jobs after an edit of the type, queue or selector
//   - outcomes.go: the results of recent ticks
//   - rewind.go: recovery after the clock was set back
package schedules
