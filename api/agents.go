package api

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Agent is an agent's stored record together with its current state and load.
type Agent struct {
	job.Agent
	State         string         `json:"state" doc:"How it stands, in a word." enum:"ready,draining,cordoned,disconnected,lost,left"`
	OutdatedTypes []OutdatedType `json:"behind,omitempty" doc:"Types that other connected agents handle in a newer version."`
	Load          *AgentLoad     `json:"load,omitempty" doc:"How busy the agent is; absent while it is not connected, or while there is no leader to ask."`
}

// OutdatedType is a job type that an agent handles in an older version than other agents.
type OutdatedType struct {
	Type    string `json:"type"`
	Version string `json:"version,omitempty" doc:"The agent's; absent when it names none."`
	Newest  string `json:"newest" doc:"The newest that a connected agent has."`
}

// AgentLoad is the leader's view of an agent's current workload.
type AgentLoad struct {
	Connected bool     `json:"connected"`
	Session   string   `json:"session,omitempty"`
	Node      string   `json:"node,omitempty"`
	Since     job.Time `json:"since,omitempty,omitzero"`
	// Held is what the agent has; Waiting how much of it is in the agent's own
	// queue, by its last heartbeat.
	Held    int `json:"held"`
	Waiting int `json:"waiting"`
	// Credit is how much more it would be given now: with prefetch, more than it has slots.
	Credit int `json:"credit"`
	// HeldBack is why that is less than its slots; absent otherwise.
	HeldBack      *HeldBack          `json:"held_back,omitempty"`
	LastHeartbeat job.Time           `json:"last_heartbeat,omitempty,omitzero"`
	Gauges        map[string]float64 `json:"gauges,omitempty"`
}

// HeldBack explains why an agent that fails to accept jobs receives fewer than it has slots for.
type HeldBack struct {
	// Reason is what it did last with a job: unacknowledged, rejected or lost.
	Reason string `json:"reason"`
	// Failures counts the jobs in a row that it did not take.
	Failures int `json:"failures"`
	// Window is how many it is given beside those that it executes, from Until on.
	Window int      `json:"window"`
	Until  job.Time `json:"until,omitempty,omitzero"`
}

// AgentList is a page of agents.
type AgentList struct {
	Agents     []Agent `json:"agents"`
	NextCursor string  `json:"next_cursor,omitempty" doc:"Where the next page begins; absent on the last one."`
}

// AgentHistory lists the recent status changes of an agent.
type AgentHistory struct {
	Changes []job.AgentChange `json:"changes" doc:"The newest 32, oldest first."`
}

// AgentStopRequest is the body of a request to shut down, restart or drain agents.
type AgentStopRequest struct {
	Reason    string        `json:"reason,omitempty" doc:"Why, in a sentence." maxLength:"500"`
	Immediate bool          `json:"now,omitempty" doc:"Don't wait until the agent's jobs have ended: they have as long as it gives them when it is stopped."`
	Within    time.Duration `json:"within,omitzero" doc:"Wait no longer than that. What has not ended by then is as with now, and what the agent doesn't finish goes to other agents."`
}

// AgentActionResult lists the agents that a selector matched.
type AgentActionResult struct {
	Agents  []string `json:"agents" doc:"Their ids."`
	Changed int64    `json:"changed" doc:"For how many of them something is different now."`
	DryRun  bool     `json:"dry_run,omitempty" doc:"Nothing was done."`
}

// AgentGroups summarizes a fleet. Its size does not depend on the number of agents.
type AgentGroups struct {
	Total             int           `json:"total" doc:"How many agents fit the selector."`
	Groups            []*AgentGroup `json:"groups" doc:"The 50 largest groups, by name."`
	OmittedGroupCount int           `json:"more_groups,omitempty" doc:"How many groups are left out."`
	Max               float64       `json:"max" doc:"The greatest value of an agent, at least 0."`
	Labels            []string      `json:"labels" doc:"The keys of the agents' labels, 500 at most."`
	Gauges            []string      `json:"gauges" doc:"The gauges that they report, 500 at most."`
	Types             []string      `json:"types" doc:"The types that they handle, 500 at most."`
}

// AgentGroup is a set of agents that share a label value or another attribute.
type AgentGroup struct {
	Name         string       `json:"name" doc:"What they have in common; empty for those that lack it."`
	Count        int          `json:"count" doc:"How many they are."`
	OfflineCount int          `json:"away" doc:"How many of them are not connected."`
	Mean         float64      `json:"mean" doc:"The average of all of them that have a value."`
	Agents       []AgentValue `json:"agents" doc:"The first of them by id: all groups together show 1,000 at most."`
}

// AgentValue is one agent in an AgentGroup.
type AgentValue struct {
	ID    string   `json:"id"`
	State string   `json:"state" doc:"How it stands, in a word." enum:"ready,draining,cordoned,disconnected,lost,left"`
	Value *float64 `json:"value,omitempty" doc:"The gauge that was asked for, or else its jobs divided by its slots; absent when that is not known."`
}

// AgentMessage is a message that an agent sent to its listeners.
type AgentMessage struct {
	Topic     string   `json:"topic,omitempty" doc:"What it is about."`
	Data      job.JSON `json:"data,omitempty" doc:"JSON."`
	DataBytes []byte   `json:"data_bytes,omitempty" doc:"Raw bytes, in base64."`
	Missing   int      `json:"missing,omitempty" doc:"So many messages before this one are missing, because they were read too slowly."`
}

// Twin is an agent's desired and reported state, and the difference between them.
type Twin struct {
	job.Twin
	Difference job.JSON `json:"difference,omitempty" doc:"What of the desired state the agent has not reported so, as a merge patch on what it reports; absent when that is nothing."`
}

// TwinList is a page of twins.
type TwinList struct {
	Twins      []TwinSummary `json:"twins"`
	NextCursor string        `json:"next_cursor,omitempty" doc:"There is more: give it as cursor."`
}

// TwinSummary is a twin in a list. It has the versions of both states instead of their contents.
type TwinSummary struct {
	Agent    string   `json:"agent" doc:"The agent's id."`
	Desired  uint64   `json:"desired,omitempty" doc:"The version of the desired state; absent when there is none."`
	Reported uint64   `json:"reported,omitempty" doc:"The version of the reported state; absent when there is none."`
	Seen     uint64   `json:"seen,omitempty" doc:"The version of the desired state that the agent had when it reported last."`
	Differs  bool     `json:"differs" doc:"The agent has not reported all of the desired state."`
	Error    string   `json:"error,omitempty" doc:"Why the agent could not be as desired."`
	Changed  job.Time `json:"changed" doc:"When one of the two was changed last."`
}

// String returns the message as it appears in a text/plain stream.
func (m *AgentMessage) String() string {
	text := escapeNewlines(string(m.Data) + string(m.DataBytes))
	if m.Topic == "" {
		return text
	}
	return m.Topic + ": " + text
}
