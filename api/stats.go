package api

import "github.com/orrery-io/orrery/api/job"

// Stats counts the jobs of a namespace.
type Stats struct {
	Counts map[job.State]int64 `json:"counts" doc:"How many jobs there are in each state; states without any are left out."`
	QueueActivity
	Queues           int         `json:"queues" doc:"How many queues there are."`
	Types            []TypeStats `json:"types" doc:"By type, those first of which most are waiting or running; 100 at most."`
	OmittedTypeCount int         `json:"more_types,omitempty" doc:"How many types are left out."`
	Uncounted        int64       `json:"uncounted,omitempty" doc:"How many jobs are in counts and in no type: those from before types were counted, and those of types beyond the 20,000th."`
}

// TypeStats counts the jobs of one type.
type TypeStats struct {
	Type   string              `json:"type"`
	Counts map[job.State]int64 `json:"counts" doc:"How many jobs there are in each state; states without any are left out."`
	QueueActivity
}

// QueueActivity is the recent throughput and the age of the oldest pending job.
type QueueActivity struct {
	OldestWaitingAt     job.Time `json:"oldest_waiting_at,omitempty,omitzero" doc:"Since when the pending job waits that has waited longest; absent when none waits, and in long lists."`
	CompletedLastMinute int64    `json:"completed_last_minute" doc:"How many jobs have completed in a minute that ended up to ten seconds ago."`
	FailedLastMinute    int64    `json:"failed_last_minute" doc:"How many attempts have failed or timed out in that minute."`
}

// Overview summarizes the last hour of a namespace and the problems that need an operator.
type Overview struct {
	Minutes   []MinuteStats   `json:"minutes" doc:"The last hour, minute by minute, as far as this node has seen it; the last one goes on."`
	Agents    AgentTotals     `json:"agents"`
	Attention []AttentionItem `json:"attention" doc:"What needs a person, 100 at most."`
}

// MinuteStats counts the jobs and attempts of one minute.
type MinuteStats struct {
	At          job.Time     `json:"at" doc:"When it began."`
	Submitted   int64        `json:"submitted" doc:"Jobs that were submitted."`
	Completed   int64        `json:"completed" doc:"Jobs that have completed."`
	Failed      int64        `json:"failed" doc:"Attempts that have failed or timed out."`
	Started     int64        `json:"started" doc:"Attempts that were given to an agent."`
	MeanWait    job.Duration `json:"waited,omitempty" doc:"How long their jobs had been ready then, on average."`
	LongestWait job.Duration `json:"longest_wait,omitempty" doc:"The longest of these."`
}

// AgentTotals counts the agents of a namespace by state.
type AgentTotals struct {
	Ready    int `json:"ready" doc:"Connected, and taking jobs."`
	Cordoned int `json:"cordoned" doc:"Connected, and kept from beginning jobs."`
	Draining int `json:"draining" doc:"Connected, and finishing what they have."`
	Offline  int `json:"away" doc:"Not connected, though they have not said goodbye."`
	Slots    int `json:"slots" doc:"How many jobs those that are ready run at once."`
}

// AttentionItem is a problem that persists until an operator acts.
type AttentionItem struct {
	Kind     string   `json:"kind" enum:"agents_away,approvals,certificate,dead_letters,no_agent,queue_paused,type_paused" doc:"agents_away: they have vanished; approvals: runs wait for one, among the newest 2,000 that are running and not part of another; certificate: that of this node expires within 14 days; dead_letters: jobs that have failed for good; no_agent: jobs wait, and no connected agent takes their type from their queue; queue_paused and type_paused: jobs wait meanwhile."`
	Type     string   `json:"type,omitempty" doc:"Of no_agent and type_paused."`
	Queue    string   `json:"queue,omitempty" doc:"Of no_agent and queue_paused."`
	Workflow string   `json:"workflow,omitempty" doc:"Of approvals."`
	Run      job.ID   `json:"run,omitempty" doc:"Of approvals: the oldest run that waits."`
	Until    job.Time `json:"until,omitempty,omitzero" doc:"Of certificate: when it expires."`
	Count    int64    `json:"count" doc:"How many agents, runs or jobs it is about."`
	Since    job.Time `json:"since,omitempty,omitzero" doc:"Since when, where that is known."`
}
