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

// Overview summarizes a namespace's agents, and lists the problems that need an
// operator's attention.
type Overview struct {
	Agents    AgentTotals     `json:"agents"`
	Attention []AttentionItem `json:"attention" doc:"Up to 100 problems that need an operator's attention."`
}

// AgentTotals counts the agents of a namespace by state.
type AgentTotals struct {
	Ready    int `json:"ready" doc:"The number of connected agents that accept jobs."`
	Cordoned int `json:"cordoned" doc:"The number of connected agents that are cordoned and start no new jobs."`
	Draining int `json:"draining" doc:"The number of connected agents that are finishing their jobs before they stop."`
	Offline  int `json:"offline" doc:"The number of agents that are disconnected or lost. Agents that shut down cleanly are not counted."`
	Slots    int `json:"slots" doc:"The total number of jobs that the ready agents can run concurrently."`
}

// AttentionItem is a problem that persists until an operator acts.
type AttentionItem struct {
	Kind     string   `json:"kind" enum:"agents_offline,approvals,certificate,dead_letters,no_agent,queue_paused,type_paused" doc:"The kind of problem. agents_offline: agents disconnected unexpectedly. approvals: runs are waiting for approval (only the newest 2,000 running top-level runs are checked). certificate: this node's certificate expires within 14 days. dead_letters: jobs are in the dead-letter queue. no_agent: jobs are waiting, but no connected agent handles their type and queue. queue_paused and type_paused: jobs are waiting because their queue or type is paused."`
	Type     string   `json:"type,omitempty" doc:"The job type. Present if the kind is no_agent or type_paused."`
	Queue    string   `json:"queue,omitempty" doc:"The queue. Present if the kind is no_agent or queue_paused."`
	Workflow string   `json:"workflow,omitempty" doc:"The workflow. Present if the kind is approvals."`
	Run      job.ID   `json:"run,omitempty" doc:"The oldest run that is waiting for approval. Present if the kind is approvals."`
	Until    job.Time `json:"until,omitempty,omitzero" doc:"When the certificate expires. Present if the kind is certificate."`
	Count    int64    `json:"count" doc:"The number of affected agents, runs or jobs."`
	Since    job.Time `json:"since,omitempty,omitzero" doc:"When the problem started, if known."`
}
