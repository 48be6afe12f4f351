// Package attempts applies the commands that record the start, progress and end of a job's attempt.
//
//   - attempt.go: the reports of a running attempt, and its end
//   - held_job.go: an end that waits for work outside the agent
package attempts
