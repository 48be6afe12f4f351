package model

import (
	"cmp"
	"slices"

	"github.com/orrery-io/orrery/api/job"
)

//go:generate go run ../cmd/msgpgen agent.go

//msgp:replace job.Time with:int64
//msgp:replace job.StopAction with:uint8
//msgp:replace job.AgentStatus with:uint8

// Agent is a worker's identity, capabilities and connection status.
//
// Its current load is soft state and is not stored.
//
//apigen:public
type Agent struct {
	// ID is chosen by the agent and stays the same when the agent reconnects.
	ID string `json:"id" msg:"id"`
	// GeneratedID reports whether the agent generated its ID when it started. After such an agent shuts down, it
	// is no longer a target of rollouts and calls.
	GeneratedID bool `json:"generated_id,omitempty" msg:"gi,omitempty"`
	// Namespace is the namespace whose jobs the agent runs. It is "" for the default namespace.
	Namespace    string           `json:"namespace,omitempty" msg:"ns,omitempty"`
	Name         string           `json:"name" msg:"n"`
	Group        string           `json:"group,omitempty" msg:"g,omitempty"`
	Labels       job.Labels       `json:"labels,omitempty" msg:"l,omitempty"`
	Capabilities []job.Capability `json:"capabilities" msg:"c"`
	// Queues lists the queues from which the agent receives jobs.
	Queues []string `json:"queues" msg:"q"`
	// Slots is the number of jobs that the agent can run concurrently.
	Slots int `json:"slots" msg:"s"`
	// Resources holds the number of units that the agent has of each named resource.
	Resources job.Resources `json:"resources,omitempty" msg:"rsc,omitzero"`
	// Version is the version of the agent's program.
	Version string `json:"version,omitempty" msg:"v,omitempty"`
	// System is the operating system and architecture that the agent reports, such as "linux/amd64".
	System string `json:"system,omitempty" msg:"sy,omitempty"`
	// Address is the IP address from which the agent last connected.
	Address string `json:"address,omitempty" msg:"ad,omitempty"`
	// Identity is the identity that owns the agent's ID. It is "" for an agent that uses a token from
	// the token file, or no token.
	Identity string `json:"identity,omitempty" msg:"idn,omitempty"`
	// TrustedCAs holds the IDs of the cluster keys whose CAs the agent trusts. It is empty without --tls-auto.
	TrustedCAs []string `json:"trusted_cas,omitempty" msg:"tc,omitempty"`

	Status job.AgentStatus `json:"status" msg:"st"`
	// Session identifies the agent's latest connection.
	Session string `json:"session,omitempty" msg:"se,omitempty"`
	// Process identifies the process that opened Session, so that a new leader can reserve the ID for it.
	Process string `json:"-" msg:"pr,omitempty"`
	// Node is the node that holds the latest connection.
	Node string `json:"node,omitempty" msg:"no,omitempty"`
	// SessionLogIndex is the index of the log entry that recorded Session. If one of the agent's
	// attempts has a fencing token above SessionLogIndex, the attempt was dispatched during this
	// session.
	SessionLogIndex uint64 `json:"-" msg:"si,omitempty"`

	// ServerLabels holds the labels that operators set, even while the agent is offline. They override the
	// agent's own labels.
	ServerLabels job.Labels `json:"server_labels,omitempty" msg:"sl,omitempty"`
	// Cordoned is set while the agent is cordoned and receives no new jobs.
	Cordoned *job.Pause `json:"cordoned,omitempty" msg:"co,omitempty"`
	// PinnedOnly is set if the cordon lets the agent continue the jobs that are pinned to its handler versions.
	PinnedOnly bool `json:"pinned_only,omitempty" msg:"po,omitempty"`
	// PendingStop is the stop request that the agent has not carried out yet.
	PendingStop *PendingStop `json:"pending_stop,omitempty" msg:"or,omitempty"`

	// History holds up to MaxAgentHistory of the most recent changes, oldest first. Their details
	// hold facts; see wording.AgentChange.
	History []job.AgentChange `json:"-" msg:"hi,omitempty"`

	// FirstSeenAt is when the agent first connected. All of an agent's times use the leader's clock.
	FirstSeenAt    job.Time `json:"first_seen_at" msg:"fs"`
	ConnectedAt    job.Time `json:"connected_at" msg:"ca"`
	DisconnectedAt job.Time `json:"disconnected_at,omitempty,omitzero" msg:"da,omitempty"`
}

// State returns the agent's state for display. A connected agent with a pending stop is "draining".
// Any other connected agent that is cordoned is "cordoned". In all remaining cases, the state is
// the name of the agent's Status.
//
//apigen:public
func (a *Agent) State() string {
	switch {
	case a.Status.Offline():
		return a.Status.String()
	case a.PendingStop != nil:
		return job.AgentDraining.String()
	case a.Cordoned != nil:
		return "cordoned"
	}
	return a.Status.String()
}

// Available reports whether the agent is ready or is expected to reconnect. An agent is expected to
// reconnect if its connection closed without a clean shutdown and its lease has not expired. A node
// that restarts leaves all of its agents in that state, so a selection must include them.
func (a *Agent) Available() bool {
	return a.Status == job.AgentReady || a.Status == job.AgentDisconnected
}

// HasOperatorSettings reports whether the agent has server labels or a full cordon. A pinned-only cordon
// does not count, because every deployment leaves such agents behind.
func (a *Agent) HasOperatorSettings() bool {
	hasFullCordon := a.Cordoned != nil && !a.PinnedOnly
	return len(a.ServerLabels) > 0 || hasFullCordon
}

// AcceptsJobs reports whether the agent may be given a job, depending on whether that job is pinned. It
// considers the cordon and any stop request, but not the connection status.
func (a *Agent) AcceptsJobs(pinned bool) bool { return !a.CordonBlocks(pinned) && a.PendingStop == nil }

// CordonBlocks reports whether the agent has a cordon that applies to a job. Only a full cordon
// blocks a pinned job.
func (a *Agent) CordonBlocks(pinned bool) bool {
	return a.Cordoned != nil && (!pinned || !a.PinnedOnly)
}

// AllLabels returns the labels that selectors match against. It merges Labels and ServerLabels. If
// a key appears in both, the value from ServerLabels is used.
//
//apigen:public
func (a *Agent) AllLabels() job.Labels {
	if len(a.ServerLabels) == 0 {
		return a.Labels
	}
	all := slices.Concat(a.ServerLabels, a.Labels) // of two equal keys, the first is kept
	slices.SortStableFunc(all, func(x, y job.Label) int { return cmp.Compare(x.Key, y.Key) })
	return slices.CompactFunc(all, func(x, y job.Label) bool { return x.Key == y.Key })
}

// Label returns the value for key in AllLabels and reports whether the key exists.
//
//apigen:public
func (a *Agent) Label(key string) (string, bool) {
	if v, ok := a.ServerLabels.Get(key); ok {
		return v, true
	}
	return a.Labels.Get(key)
}

// PendingStop is a pending instruction to an agent to shut down, restart or drain.
//
//apigen:public
type PendingStop struct {
	Action job.StopAction `json:"action" msg:"t"`
	// Immediate is set if the agent stops without waiting for its jobs to finish. The jobs get only
	// the agent's own shutdown grace period.
	Immediate bool `json:"now,omitempty" msg:"n,omitempty"`
	// Deadline is when the agent stops waiting for its jobs. Zero means that it waits indefinitely.
	Deadline job.Time `json:"deadline,omitempty,omitzero" msg:"u,omitempty"`
	// At is when the stop was requested.
	At job.Time `json:"at" msg:"a"`
	// By is the identity that requested the stop.
	By     string `json:"by,omitempty" msg:"b,omitempty"`
	Reason string `json:"reason,omitempty" msg:"r,omitempty"`
	// LogIndex is the index of the log entry that recorded the request. It distinguishes this
	// request from others.
	LogIndex uint64 `json:"-" msg:"i"`
}

// Serves reports whether the agent takes jobs from a queue and has a handler for a job type.
func (a *Agent) Serves(queue, jobType string) bool { return a.ServesVersion(queue, jobType, "") }

// ServesVersion is like Serves, but the agent must also satisfy the pin.
func (a *Agent) ServesVersion(queue, jobType, pin string) bool {
	return slices.Contains(a.Queues, queue) && a.SatisfiesPin(jobType, pin)
}

// CanContinue reports whether the agent is connected and serves j's queue, type and pinned version.
func (a *Agent) CanContinue(j *Job) bool {
	return a.Namespace == j.Namespace && !a.Status.Offline() && a.ServesVersion(j.Queue, j.Type, j.PinnedVersion)
}

// IsGone reports whether the agent is lost, has shut down or, if a is nil, was deleted. An agent that is only
// disconnected is not gone, because healthy agents disconnect whenever their node restarts.
func (a *Agent) IsGone() bool {
	return a == nil || a.Status == job.AgentLost || a.Status == job.AgentLeft
}

// IsRetired reports whether the agent has shut down and cannot return, because its next process
// generates another ID. a may be nil.
func (a *Agent) IsRetired() bool { return a != nil && a.GeneratedID && a.Status == job.AgentLeft }

// Unreachable reports whether the agent has disconnected without shutting down.
func (a *Agent) Unreachable() bool {
	return a.Status == job.AgentDisconnected || a.Status == job.AgentLost
}
