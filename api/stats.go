package api

import "github.com/orrery-io/orrery/api/job"

// Stats counts the jobs of a namespace.
type Stats struct {
	Counts map[job.State]int64 `json:"counts" doc:"The number of jobs in each state. States with no jobs are omitted."`
	QueueActivity
	Queues           int         `json:"queues" doc:"The number of queues."`
	Types            []TypeStats `json:"types" doc:"Statistics for up to 100 job types, starting with the type that has the most waiting and running jobs."`
	OmittedTypeCount int         `json:"omitted_types,omitempty" doc:"The number of job types that are not listed."`
	Uncounted        int64       `json:"uncounted,omitempty" doc:"The number of jobs that are included in the top-level counts field but not in the per-type statistics. Either these jobs were created before Orrery counted jobs by type, or their types are over the limit of 20,000 counted types."`
}

// TypeStats counts the jobs of one type.
type TypeStats struct {
	Type   string              `json:"type"`
	Counts map[job.State]int64 `json:"counts" doc:"The number of jobs in each state. States with no jobs are omitted."`
	QueueActivity
}

// QueueActivity reports the recent throughput, and when the oldest pending job started waiting.
type QueueActivity struct {
	OldestWaitingAt     job.Time `json:"oldest_waiting_at,omitempty,omitzero" doc:"When the oldest pending job became ready. Absent if no job is pending. It can also be absent in long lists, because a request looks up this timestamp for at most 200 entries."`
	CompletedLastMinute int64    `json:"completed_last_minute" doc:"The number of jobs that completed in the last minute. The one-minute window can lag by up to ten seconds."`
	FailedLastMinute    int64    `json:"failed_last_minute" doc:"The number of attempts that failed or timed out in the last minute. The one-minute window can lag by up to ten seconds."`
}

// Overview summarizes a namespace's agents.
type Overview struct {
	Agents AgentTotals `json:"agents"`
}

// AgentTotals counts the agents of a namespace by state.
type AgentTotals struct {
	Ready     int `json:"ready" doc:"The number of connected agents that accept jobs."`
	Cordoned  int `json:"cordoned" doc:"The number of connected agents that are cordoned and start no new jobs."`
	Draining  int `json:"draining" doc:"The number of connected agents that are finishing their jobs before they stop."`
	Offline   int `json:"offline" doc:"The number of agents that are disconnected or lost. Agents that shut down cleanly are not counted."`
	Slots     int `json:"slots" doc:"The total number of jobs that the ready agents can run concurrently."`
	BusySlots int `json:"busy_slots" doc:"The number of jobs that agents are running. It is 0 while the cluster has no leader."`
}
