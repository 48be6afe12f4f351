package api

import "github.com/orrery-io/orrery/api/job"

// Stats counts the jobs of a namespace.
type Stats struct {
	// Counts holds the number of jobs in each state. States with no jobs are omitted.
	Counts map[job.State]int64 `json:"counts"`
	QueueActivity
	// Queues is the number of queues.
	Queues int `json:"queues"`
	// Statistics for up to 100 job types, starting with the type that has the most waiting and running jobs.
	Types []TypeStats `json:"types"`
	// OmittedTypeCount is the number of job types that are not listed.
	OmittedTypeCount int `json:"omitted_types,omitempty"`
	// Uncounted is the number of jobs that are included in the top-level counts field but not in the per-type
	// statistics. Either these jobs were created before Orrery counted jobs by type, or their types are over
	// the limit of 20,000 counted types.
	Uncounted int64 `json:"uncounted,omitempty"`
}

// TypeStats counts the jobs of one type.
type TypeStats struct {
	Type string `json:"type"`
	// Counts holds the number of jobs in each state. States with no jobs are omitted.
	Counts map[job.State]int64 `json:"counts"`
	QueueActivity
}

// QueueActivity reports the recent throughput, and when the oldest pending job started waiting.
type QueueActivity struct {
	// OldestWaitingAt is when the oldest pending job became ready. Absent if no job is pending. It can also be
	// absent in long lists, because a request looks up this timestamp for at most 200 entries.
	OldestWaitingAt job.Time `json:"oldest_waiting_at,omitempty,omitzero"`
	// CompletedLastMinute is the number of jobs that completed in the last minute. The one-minute window can
	// lag by up to ten seconds.
	CompletedLastMinute int64 `json:"completed_last_minute"`
	// FailedLastMinute is the number of attempts that failed or timed out in the last minute. The one-minute
	// window can lag by up to ten seconds.
	FailedLastMinute int64 `json:"failed_last_minute"`
}

// Overview summarizes a namespace's agents.
type Overview struct {
	Agents AgentTotals `json:"agents"`
}

// AgentTotals counts the agents of a namespace by state.
type AgentTotals struct {
	// Ready is the number of connected agents that accept jobs.
	Ready int `json:"ready"`
	// Cordoned is the number of connected agents that are cordoned and start no new jobs.
	Cordoned int `json:"cordoned"`
	// Draining is the number of connected agents that are finishing their jobs before they stop.
	Draining int `json:"draining"`
	// Offline is the number of agents that are disconnected or lost. Agents that shut down cleanly are not
	// counted.
	Offline int `json:"offline"`
	// Slots is the total number of jobs that the connected agents can run concurrently.
	Slots int `json:"slots"`
	// BusySlots is the number of jobs that agents are running. It is 0 while the cluster has no leader.
	BusySlots int `json:"busy_slots"`
}
