// Package children applies the rules for the jobs and runs that a job's handler starts.
//
//   - start.go: creating children
//   - tracker.go: copying outcomes to the parent, and cancelling the children of a finished parent
package children
