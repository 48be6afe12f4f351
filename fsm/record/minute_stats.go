package record

import "github.com/orrery-io/orrery/api/job"

// MinuteStats counts the activity of a namespace during one minute of log time.
type MinuteStats struct {
	// Start is when it began.
	Start job.Time
	// Submitted and Completed count jobs, Failed attempts that failed or timed out.
	Submitted, Completed, Failed int64
	// Started counts attempts. Waited is how long their jobs have waited for them since they were ready, all
	// together, and MaxWait the longest of that.
	Started            int64
	TotalWait, MaxWait job.Duration
}
