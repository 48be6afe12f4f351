package api

import "github.com/orrery-io/orrery/api/job"

// NamespaceRequest is the body of PUT /v1/namespaces/{name}.
type NamespaceRequest struct {
	Description string `json:"description,omitempty" doc:"A human-readable description." maxLength:"1000"`
}

// Namespace is a namespace with counts of its resources.
type Namespace struct {
	job.Namespace
	Jobs      map[job.State]int64 `json:"jobs" doc:"The number of jobs in each state. States with no jobs are omitted."`
	Schedules int                 `json:"schedules" doc:"The number of schedules."`
	Types     int                 `json:"types" doc:"The number of defined job types."`
	Agents    int                 `json:"agents" doc:"The number of connected agents."`
}

// NamespaceList lists all namespaces.
type NamespaceList struct {
	Namespaces []Namespace `json:"namespaces" doc:"The default namespace first, then the others ordered by name."`
}

// QuotaLimits is the body of PUT /v1/namespaces/{name}/quotas. Zero means that a quota is not set.
type QuotaLimits struct {
	PendingJobs          int64 `json:"pending_jobs,omitempty" doc:"The maximum number of pending and scheduled jobs."`
	UnfinishedRuns       int64 `json:"unfinished_runs,omitempty" doc:"The maximum number of unfinished workflow runs, not counting child runs."`
	SubmissionsPerMinute int64 `json:"submissions_per_minute,omitempty" doc:"The maximum number of new jobs and runs per minute."`
	StoredBytes          int64 `json:"stored_bytes,omitempty" doc:"The maximum uncompressed size of the stored jobs, logs, batches and runs, including finished ones."`
	ResidentBytes        int64 `json:"resident_bytes,omitempty" doc:"The maximum size of the rows that stay in memory, such as schedules, job types and queues. It replaces the default share."`
	Agents               int64 `json:"agents,omitempty" doc:"The maximum number of connected agents."`
	Streams              int64 `json:"streams,omitempty" doc:"The maximum number of open streams, calls and waiting requests on each node. It replaces the default share."`
}

// ByName returns a pointer to each field, keyed by the name of its quota.
func (l *QuotaLimits) ByName() map[string]*int64 {
	return map[string]*int64{
		job.QuotaPendingJobs: &l.PendingJobs, job.QuotaUnfinishedRuns: &l.UnfinishedRuns, job.QuotaSubmissionsPerMinute: &l.SubmissionsPerMinute,
		job.QuotaStoredBytes: &l.StoredBytes, job.QuotaResidentBytes: &l.ResidentBytes, job.QuotaAgents: &l.Agents, job.QuotaStreams: &l.Streams,
	}
}

// QuotaStatus is one quota of a namespace with its current usage.
type QuotaStatus struct {
	Name         string `json:"name" doc:"The name of the quota, such as pending_jobs."`
	Used         int64  `json:"used" doc:"The current usage. For streams, it covers only the node that responded. Submissions are counted only while their quota is set."`
	Limit        int64  `json:"limit,omitempty" doc:"The quota. Omitted if it is not set."`
	DefaultShare int64  `json:"default_share,omitempty" doc:"The limit that applies because the quota is not set and the cluster has several namespaces. For streams, it is the number of event streams that fit."`
}

// NamespaceQuotas is the response to GET /v1/namespaces/{name}/quotas.
type NamespaceQuotas struct {
	Namespace string        `json:"namespace" doc:"The name of the namespace."`
	Quotas    []QuotaStatus `json:"quotas" doc:"Every quota, including those that are not set."`
}
