package api

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Agent is an agent's stored record together with its current state and load.
type Agent struct {
	job.Agent
	// State is the agent's current state.
	State string `json:"state" enum:"ready,draining,cordoned,disconnected,lost,left"`
	// OutdatedTypes holds the job types whose handler is outdated on this agent. A handler is outdated if
	// another connected agent has a newer version.
	OutdatedTypes []OutdatedType `json:"outdated_types,omitempty"`
	// Load is the agent's current load. Absent while the agent is disconnected or the cluster has no leader.
	Load *AgentLoad `json:"load,omitempty"`
}

// OutdatedType is a job type for which an agent has an older handler version than other agents.
type OutdatedType struct {
	Type string `json:"type"`
	// Version is the handler version on this agent. Absent if the agent reports no version.
	Version string `json:"version,omitempty"`
	// Newest is the newest handler version among the connected agents.
	Newest string `json:"newest"`
}

// AgentLoad is the leader's view of an agent's current workload.
type AgentLoad struct {
	// Connected reports whether the agent is connected to a node.
	Connected bool     `json:"connected"`
	Session   string   `json:"session,omitempty"`
	Node      string   `json:"node,omitempty"`
	Since     job.Time `json:"since,omitempty,omitzero"`
	// Assigned is the number of jobs assigned to the agent.
	Assigned int `json:"assigned"`
	// Waiting is the number of assigned jobs that were queued on the agent at its last heartbeat.
	Waiting int `json:"waiting"`
	// Credit is the number of additional jobs that can be dispatched to the agent now. An agent that runs
	// short jobs prefetches extra jobs, so its credit can exceed its slots.
	Credit int `json:"credit"`
	// Backoff is why the agent receives too few jobs to fill its slots. Present only while dispatch to the
	// agent is backing off.
	Backoff *AgentBackoff `json:"backoff,omitempty"`
	// Handlers lists the handlers that are not ready.
	Handlers []HandlerStatus `json:"handlers,omitempty"`
	// Resources holds the use of each resource that the agent declares, ordered by name.
	Resources []ResourceUsage `json:"resources,omitempty"`
	// LastHeartbeat is the time of the last heartbeat, according to the leader's clock.
	LastHeartbeat job.Time `json:"last_heartbeat,omitempty,omitzero"`
	// Gauges holds the gauge values that the agent reported in its last heartbeat.
	//
	// On a node, it is nil only if the current leader has not received a heartbeat yet.
	Gauges map[string]float64 `json:"gauges,omitempty"`
}

// ResourceUsage is the use of one of an agent's resources.
type ResourceUsage struct {
	Name string `json:"name" example:"gpu"`
	// Units is the number of units that the agent has.
	Units int `json:"units"`
	// Used is the number of units that the agent's attempts take.
	Used int `json:"used"`
	// Held is the number of free units that are held for a waiting job, which needs more than are free.
	Held int `json:"held"`
}

// HandlerStatus is the result of an agent's probe of one of its handlers.
type HandlerStatus struct {
	// Type is the handler's job type or pattern.
	Type string `json:"type"`
	// NotReady reports whether the handler's jobs are withheld from the agent.
	NotReady bool `json:"not_ready,omitempty"`
	// Cause is why the handler is not ready.
	Cause string `json:"cause,omitempty"`
	// Since is when the problem started.
	Since job.Time `json:"since"`
	// FailingFor is the time between the first and the latest failed probe.
	FailingFor job.Duration `json:"failing_for,omitempty,omitzero"`
	// JobsWaiting reports whether jobs may be waiting for a handler that is not ready. The agent repeats a
	// failing probe only then.
	JobsWaiting bool `json:"jobs_waiting,omitempty"`
}

// BusySlots returns the number of slots that are in use.
func (l *AgentLoad) BusySlots() int { return l.Assigned - l.Waiting }

// AgentBackoff describes how the leader limits dispatches to an agent that repeatedly failed to
// accept jobs.
type AgentBackoff struct {
	// Reason is the outcome of the last failed dispatch: "unacknowledged", "rejected" or "lost".
	Reason string `json:"reason"`
	// Failures is the number of consecutive failed dispatches.
	Failures int `json:"failures"`
	// Window is the maximum number of jobs that the leader assigns to the agent in addition to its running
	// jobs.
	Window int `json:"window"`
	// Until is the end of the pause during which the agent receives no jobs.
	Until job.Time `json:"until,omitempty,omitzero"`
}

// AgentList is a page of agents.
type AgentList struct {
	Agents []Agent `json:"agents"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// AgentHistory lists the recent status changes of an agent.
type AgentHistory struct {
	// Changes holds the 32 most recent changes, oldest first.
	Changes []job.AgentChange `json:"changes"`
}

// CordonRequest is the body of a request to cordon agents.
type CordonRequest struct {
	// Reason is the reason for the cordon.
	Reason string `json:"reason,omitempty" maxLength:"500"`
	// Until is when the cordon expires. By default, it does not expire.
	Until time.Time `json:"until,omitzero"`
	// For is how long the cordon lasts, counted from now. Use it instead of the until field.
	For time.Duration `json:"for,omitzero"`
	// PinnedOnly lets the agent continue the jobs that are pinned to its handler versions. Such a cordon ends when
	// the agent reconnects with another version of a handler that pins. It never replaces a full cordon.
	PinnedOnly bool `json:"pinned_only,omitempty"`
}

// AgentStopRequest is the body of a request to shut down, restart or drain agents.
type AgentStopRequest struct {
	// Reason is the reason for the request.
	Reason string `json:"reason,omitempty" maxLength:"500"`
	// Stop without waiting for running jobs to finish. The jobs get only the agent's own shutdown grace
	// period.
	Immediate bool `json:"now,omitempty"`
	// Timeout is the longest time to wait for running jobs to finish. After that, the agent stops without
	// waiting any longer, and its unfinished jobs go to other agents.
	Timeout time.Duration `json:"timeout,omitzero"`
}

// AgentActionResult lists the agents that a selector matched.
type AgentActionResult struct {
	// Agents holds the IDs of the matching agents.
	Agents []string `json:"agents"`
	// Changed is the number of agents that the action changed.
	Changed int64 `json:"changed"`
	// Offline holds the IDs of the matching agents that are offline. The change is stored for them, but they
	// have not received it.
	Offline []string `json:"offline,omitempty"`
	// DryRun is true if this was a dry run and nothing was changed.
	DryRun bool `json:"dry_run,omitempty"`
}

// AgentGroups summarizes a fleet of agents in groups. The size of the summary does not depend on
// the number of agents.
type AgentGroups struct {
	// Total is the number of agents that match the selector.
	Total int `json:"total"`
	// Groups holds the 50 largest groups, ordered by name.
	Groups []*AgentGroup `json:"groups"`
	// OmittedGroupCount is the number of groups that are not listed.
	OmittedGroupCount int `json:"omitted_groups,omitempty"`
	// Max is the highest gauge reading of any agent, or the highest slot utilization if no gauge was
	// requested. It is 0 if no agent has a positive value.
	Max float64 `json:"max"`
	// Labels holds the label keys of the agents, up to 500.
	Labels []string `json:"labels"`
	// Gauges holds the names of the gauges that the agents report, up to 500.
	Gauges []string `json:"gauges"`
	// Types holds the job types that the agents handle, up to 500.
	Types []string `json:"types"`
}

// AgentGroup is a set of agents that share a label value or another attribute.
type AgentGroup struct {
	// Name is the label or attribute value that the group's agents share. Empty for the group of agents that
	// lack the label or attribute.
	Name string `json:"name"`
	// Count is the number of agents in the group.
	Count int `json:"count"`
	// OfflineCount is the number of agents in the group that are disconnected or lost. Agents that shut
	// down cleanly are not counted.
	OfflineCount int `json:"offline"`
	// Mean is the mean gauge reading of the group's agents, or their mean slot utilization if no gauge was
	// requested. Agents with no value are ignored.
	Mean float64 `json:"mean"`
	// Agents holds the group's agents, ordered by ID. The list may be truncated, because a response includes
	// at most 1,000 agents across all groups.
	Agents []AgentValue `json:"agents"`
}

// AgentValue is one agent in an AgentGroup.
type AgentValue struct {
	ID string `json:"id"`
	// State is the agent's current state.
	State string `json:"state" enum:"ready,draining,cordoned,disconnected,lost,left"`
	// Value is the agent's reading for the requested gauge. If no gauge was requested, this is the agent's
	// slot utilization (busy slots divided by slots). Absent if unknown.
	Value *float64 `json:"value,omitempty"`
}

// AgentMessage is a message that an agent sent to its listeners.
type AgentMessage struct {
	// Topic is the topic of the message.
	Topic string `json:"topic,omitempty"`
	// Data is the message as JSON.
	Data job.JSON `json:"data,omitempty"`
	// DataBytes is the message as base64-encoded bytes, instead of data.
	DataBytes []byte `json:"data_bytes,omitempty"`
	// Missing is the number of messages dropped before this one because the listener read too slowly.
	Missing int `json:"missing,omitempty"`
}

// Twin is an agent's desired and reported state, and the difference between them.
type Twin struct {
	job.Twin
	// Difference is the desired fields that the agent is not known to have, as a JSON merge patch. Absent if
	// and only if the twin has converged.
	Difference job.JSON `json:"difference,omitempty"`
}

// TwinList is a page of twins.
type TwinList struct {
	Twins []TwinSummary `json:"twins"`
	// Pass this value as the cursor parameter to get the next page. Absent on the last page.
	NextCursor string `json:"next_cursor,omitempty"`
}

// TwinSummary is a twin in a list. It has the version numbers of the desired and reported states
// instead of their contents.
type TwinSummary struct {
	// Agent is the agent's ID.
	Agent string `json:"agent"`
	// DesiredVersion is the version of the desired state. Absent if no desired state is set.
	DesiredVersion uint64 `json:"desired_version,omitempty"`
	// ReportedVersion is the version of the reported state. Absent if the agent has not reported a state.
	ReportedVersion uint64 `json:"reported_version,omitempty"`
	// ObservedVersion is the latest version of the desired state that the agent has applied or failed to apply
	// since it last connected.
	ObservedVersion uint64 `json:"observed_version,omitempty"`
	// Differs is true if the twin has not converged: the agent has not applied and confirmed the current
	// desired state, or its reported state differs.
	Differs bool `json:"differs"`
	// Error is the reason why the agent could not apply the desired state.
	Error string `json:"error,omitempty"`
	// UpdatedAt is when the desired or reported state last changed.
	UpdatedAt job.Time `json:"updated_at"`
}

// String returns the message as it appears in a text/plain stream.
func (m *AgentMessage) String() string {
	text := escapeNewlines(string(m.Data) + string(m.DataBytes))
	if m.Topic == "" {
		return text
	}
	return m.Topic + ": " + text
}
