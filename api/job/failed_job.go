package job

// FailedJob describes the end of the job for which a failure handler was created.
type FailedJob struct {
	// ID is the failed job's ID.
	ID ID `json:"id" msg:"id"`
	// State is failed, timed_out or expired. The job may have been retried since.
	State State `json:"state" msg:"st"`
	// Error is why the job failed or timed out. Omitted if it expired.
	Error *Failure `json:"error,omitempty" msg:"er,omitempty"`
}
