package record

import "github.com/orrery-io/orrery/api/job"

// MinuteStats counts the activity of a namespace during one minute of log time.
type MinuteStats struct {
	// Start is when it began.
	Start job.Time
	// Submitted and Completed count jobs. FailedAttempts includes attempts that timed out.
	Submitted, Completed, FailedAttempts int64
	// TotalWait is the time that the jobs of the StartedAttempts were ready before they started, and
	// MaxWait is the longest of those waits.
	StartedAttempts    int64
	TotalWait, MaxWait job.Duration
}
