package api

import "github.com/orrery-io/orrery/api/job"

// NamespaceRequest is the body of PUT /v1/namespaces/{name}.
type NamespaceRequest struct {
	// Description is a human-readable description.
	Description string `json:"description,omitempty" maxLength:"1000"`
}

// Namespace is a namespace with counts of its resources.
type Namespace struct {
	job.Namespace
	// Jobs holds the number of jobs in each state. States with no jobs are omitted.
	Jobs map[job.State]int64 `json:"jobs"`
	// Schedules is the number of schedules.
	Schedules int `json:"schedules"`
	// Types is the number of defined job types.
	Types int `json:"types"`
	// Agents is the number of connected agents.
	Agents int `json:"agents"`
	// Secrets is the number of secrets. They are deleted with the namespace.
	Secrets int `json:"secrets,omitempty"`
}

// NamespaceList lists all namespaces.
type NamespaceList struct {
	// Namespaces holds the default namespace first, then the others ordered by name.
	Namespaces []Namespace `json:"namespaces"`
}

// QuotaLimits is the body of PUT /v1/namespaces/{name}/quotas. Zero means that a quota is not set.
type QuotaLimits struct {
	// PendingJobs is the maximum number of pending and scheduled jobs, and of dead letters that owe a rollback.
	PendingJobs int64 `json:"pending_jobs,omitempty"`
	// UnfinishedRuns is the maximum number of unfinished workflow runs, not counting child runs.
	UnfinishedRuns int64 `json:"unfinished_runs,omitempty"`
	// SubmissionsPerMinute is the maximum number of new jobs and runs per minute.
	SubmissionsPerMinute int64 `json:"submissions_per_minute,omitempty"`
	// StoredBytes is the maximum uncompressed size of the stored jobs, logs, batches and runs, including
	// finished ones.
	StoredBytes int64 `json:"stored_bytes,omitempty"`
	// ResidentBytes is the maximum size of the rows that stay in memory, such as schedules, job types and
	// queues.
	ResidentBytes int64 `json:"resident_bytes,omitempty"`
	// Agents is the maximum number of connected agents.
	Agents int64 `json:"agents,omitempty"`
	// Streams is the maximum number of open streams, calls and waiting requests on each node.
	Streams int64 `json:"streams,omitempty"`
}

// ByName returns a pointer to each field, keyed by the name of its quota.
func (l *QuotaLimits) ByName() map[string]*int64 {
	return map[string]*int64{
		job.QuotaPendingJobs:          &l.PendingJobs,
		job.QuotaUnfinishedRuns:       &l.UnfinishedRuns,
		job.QuotaSubmissionsPerMinute: &l.SubmissionsPerMinute,
		job.QuotaStoredBytes:          &l.StoredBytes,
		job.QuotaResidentBytes:        &l.ResidentBytes,
		job.QuotaAgents:               &l.Agents,
		job.QuotaStreams:              &l.Streams,
	}
}

// QuotaUsage is the current usage of one quota of a namespace.
type QuotaUsage struct {
	// Name is the name of the quota, such as pending_jobs.
	Name string `json:"name"`
	// Used is the current usage. For streams, it covers only the node that responded. Submissions are counted
	// only while their quota is set.
	Used int64 `json:"used"`
}

// NamespaceQuotas is the response to GET /v1/namespaces/{name}/quotas.
type NamespaceQuotas struct {
	// Namespace is the name of the namespace.
	Namespace string `json:"namespace"`
	QuotaLimits
	// Rev is a number that changes with the quotas. It is the first part of the ETag.
	Rev uint64 `json:"revision"`
	// Usage holds the usage of every quota, including those that are not set.
	Usage []QuotaUsage `json:"usage"`
}
