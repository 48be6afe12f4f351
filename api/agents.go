package api

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Agent is an agent's stored record together with its current state and load.
type Agent struct {
	job.Agent
	State         string         `json:"state" doc:"The agent's current state." enum:"ready,draining,cordoned,disconnected,lost,left"`
	OutdatedTypes []OutdatedType `json:"outdated_types,omitempty" doc:"The job types whose handler is outdated on this agent. A handler is outdated if another connected agent has a newer version."`
	Load          *AgentLoad     `json:"load,omitempty" doc:"The agent's current load. Absent while the agent is disconnected or the cluster has no leader."`
}

// OutdatedType is a job type for which an agent has an older handler version than other agents.
type OutdatedType struct {
	Type    string `json:"type"`
	Version string `json:"version,omitempty" doc:"The handler version on this agent. Absent if the agent reports no version."`
	Newest  string `json:"newest" doc:"The newest handler version among the connected agents."`
}

// AgentLoad is the leader's view of an agent's current workload.
type AgentLoad struct {
	Connected bool     `json:"connected"`
	Session   string   `json:"session,omitempty"`
	Node      string   `json:"node,omitempty"`
	Since     job.Time `json:"since,omitempty,omitzero"`
	// Held is the number of jobs assigned to the agent. Waiting is the number of those jobs that
	// are in the agent's local queue and use no slot.
	Held    int `json:"held"`
	Waiting int `json:"waiting"`
	// Credit is the number of additional jobs that can be dispatched to the agent now. With
	// prefetch, it can exceed the agent's slots.
	Credit int `json:"credit"`
	// Backoff is set while the leader limits dispatches to the agent after failed deliveries.
	Backoff       *AgentBackoff `json:"backoff,omitempty"`
	LastHeartbeat job.Time      `json:"last_heartbeat,omitempty,omitzero"`
	// Gauges holds the values from the latest heartbeat. On a node, it is nil only if the current
	// leader has not received a heartbeat yet.
	Gauges map[string]float64 `json:"gauges,omitempty"`
}

// BusySlots returns the number of slots that are in use.
func (l *AgentLoad) BusySlots() int { return l.Held - l.Waiting }

// AgentBackoff describes how the leader limits dispatches to an agent that repeatedly failed to
// accept jobs.
type AgentBackoff struct {
	// Reason is the outcome of the last failed dispatch: "unacknowledged", "rejected" or "lost".
	Reason string `json:"reason"`
	// Failures is the number of consecutive failed dispatches.
	Failures int `json:"failures"`
	// Window is the maximum number of jobs that the leader assigns to the agent in addition to its
	// running jobs. Until is the end of the pause during which the agent receives no jobs.
	Window int      `json:"window"`
	Until  job.Time `json:"until,omitempty,omitzero"`
}

// AgentList is a page of agents.
type AgentList struct {
	Agents     []Agent `json:"agents"`
	NextCursor string  `json:"next_cursor,omitempty" doc:"Pass this value as the cursor parameter to get the next page. Absent on the last page."`
}

// AgentHistory lists the recent status changes of an agent.
type AgentHistory struct {
	Changes []job.AgentChange `json:"changes" doc:"The 32 most recent changes, oldest first."`
}

// AgentStopRequest is the body of a request to shut down, restart or drain agents.
type AgentStopRequest struct {
	Reason    string        `json:"reason,omitempty" doc:"The reason for the request." maxLength:"500"`
	Immediate bool          `json:"now,omitempty" doc:"Stop without waiting for running jobs to finish. The jobs get only the agent's own shutdown grace period."`
	Timeout   time.Duration `json:"timeout,omitzero" doc:"The longest time to wait for running jobs to finish. After that, the agent stops without waiting any longer, and its unfinished jobs go to other agents."`
}

// AgentActionResult lists the agents that a selector matched.
type AgentActionResult struct {
	Agents  []string `json:"agents" doc:"The IDs of the matching agents."`
	Changed int64    `json:"changed" doc:"The number of agents that the action changed."`
	Offline []string `json:"offline,omitempty" doc:"The IDs of the matching agents that are offline. The change is stored for them, but they have not received it."`
	DryRun  bool     `json:"dry_run,omitempty" doc:"True if this was a dry run and nothing was changed."`
}

// AgentGroups summarizes a fleet of agents in groups. The size of the summary does not depend on
// the number of agents.
type AgentGroups struct {
	Total             int           `json:"total" doc:"The number of agents that match the selector."`
	Groups            []*AgentGroup `json:"groups" doc:"The 50 largest groups, ordered by name."`
	OmittedGroupCount int           `json:"omitted_groups,omitempty" doc:"The number of groups that are not listed."`
	Max               float64       `json:"max" doc:"The highest gauge reading of any agent, or the highest slot utilization if no gauge was requested. It is 0 if no agent has a positive value."`
	Labels            []string      `json:"labels" doc:"The label keys of the agents, up to 500."`
	Gauges            []string      `json:"gauges" doc:"The names of the gauges that the agents report, up to 500."`
	Types             []string      `json:"types" doc:"The job types that the agents handle, up to 500."`
}

// AgentGroup is a set of agents that share a label value or another attribute.
type AgentGroup struct {
	Name         string       `json:"name" doc:"The label or attribute value that the group's agents share. Empty for the group of agents that lack the label or attribute."`
	Count        int          `json:"count" doc:"The number of agents in the group."`
	OfflineCount int          `json:"offline" doc:"The number of agents in the group that are not connected."`
	Mean         float64      `json:"mean" doc:"The mean gauge reading of the group's agents, or their mean slot utilization if no gauge was requested. Agents with no value are ignored."`
	Agents       []AgentValue `json:"agents" doc:"The group's agents, ordered by ID. The list may be truncated, because a response includes at most 1,000 agents across all groups."`
}

// AgentValue is one agent in an AgentGroup.
type AgentValue struct {
	ID    string   `json:"id"`
	State string   `json:"state" doc:"The agent's current state." enum:"ready,draining,cordoned,disconnected,lost,left"`
	Value *float64 `json:"value,omitempty" doc:"The agent's reading for the requested gauge. If no gauge was requested, this is the agent's slot utilization (jobs divided by slots). Absent if unknown."`
}

// AgentMessage is a message that an agent sent to its listeners.
type AgentMessage struct {
	Topic     string   `json:"topic,omitempty" doc:"The topic of the message."`
	Data      job.JSON `json:"data,omitempty" doc:"The message as JSON."`
	DataBytes []byte   `json:"data_bytes,omitempty" doc:"The message as base64-encoded bytes, instead of data."`
	Missing   int      `json:"missing,omitempty" doc:"The number of messages dropped before this one because the listener read too slowly."`
}

// Twin is an agent's desired and reported state, and the difference between them.
type Twin struct {
	job.Twin
	Difference job.JSON `json:"difference,omitempty" doc:"The desired fields that the agent is not known to have, as a JSON merge patch. Absent if and only if the twin has converged."`
}

// TwinList is a page of twins.
type TwinList struct {
	Twins      []TwinSummary `json:"twins"`
	NextCursor string        `json:"next_cursor,omitempty" doc:"Pass this value as the cursor parameter to get the next page. Absent on the last page."`
}

// TwinSummary is a twin in a list. It has the version numbers of the desired and reported states
// instead of their contents.
type TwinSummary struct {
	Agent           string   `json:"agent" doc:"The agent's ID."`
	DesiredVersion  uint64   `json:"desired_version,omitempty" doc:"The version of the desired state. Absent if no desired state is set."`
	ReportedVersion uint64   `json:"reported_version,omitempty" doc:"The version of the reported state. Absent if the agent has not reported a state."`
	ObservedVersion uint64   `json:"observed_version,omitempty" doc:"The latest version of the desired state that the agent has applied or failed to apply since it last connected."`
	Differs         bool     `json:"differs" doc:"True if the twin has not converged: the agent has not applied and confirmed the current desired state, or its reported state differs."`
	Error           string   `json:"error,omitempty" doc:"The reason why the agent could not apply the desired state."`
	UpdatedAt       job.Time `json:"updated_at" doc:"When the desired or reported state last changed."`
}

// String returns the message as it appears in a text/plain stream.
func (m *AgentMessage) String() string {
	text := escapeNewlines(string(m.Data) + string(m.DataBytes))
	if m.Topic == "" {
		return text
	}
	return m.Topic + ": " + text
}
