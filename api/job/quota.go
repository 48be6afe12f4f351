package job

// CodeQuotaExceeded is the code of the error for a request that exceeds a namespace's quota.
const CodeQuotaExceeded = "quota_exceeded"

// The names of a namespace's quotas.
const (
	QuotaPendingJobs          = "pending_jobs"
	QuotaUnfinishedRuns       = "unfinished_runs"
	QuotaSubmissionsPerMinute = "submissions_per_minute"
	QuotaStoredBytes          = "stored_bytes"
	QuotaResidentBytes        = "resident_bytes"
	QuotaAgents               = "agents"
	QuotaStreams              = "streams"
)

// MaxQuota is the highest value of any quota.
const MaxQuota = 1 << 40
