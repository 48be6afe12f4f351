package model

import "github.com/orrery-io/orrery/api/job"

// CommandType is the job type that runs a command. Its defaults differ from those of other jobs; see
// docs/decisions/0066-command-defaults.md.
const CommandType = "exec"

// DefaultAttempts returns the max_attempts of a job for which neither its submission nor its type sets one.
// A command may not be safe to repeat, so it is retried only if it has a retry policy.
func DefaultAttempts(jobType string, hasRetryPolicy bool) int {
	if jobType == CommandType && !hasRetryPolicy {
		return 1
	}
	return job.DefaultMaxAttempts
}

// IsOneAttemptCommand reports whether the job is a command that no other agent will take over.
func (s *Spec) IsOneAttemptCommand() bool {
	return s.Type == CommandType && s.MaxAttempts == 1
}
