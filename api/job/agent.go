package job

// AgentStatus is an agent's connection status as recorded by the cluster.
type AgentStatus uint8

// Agent statuses. The numeric values are stored and must not change.
const (
	// AgentReady means that the agent is connected and accepts jobs.
	AgentReady AgentStatus = 1
	// AgentDraining means that the agent is finishing its current jobs and accepts no new ones.
	AgentDraining AgentStatus = 2
	// AgentDisconnected means that the agent has no connection. Its leases may still be valid.
	AgentDisconnected AgentStatus = 3
	// AgentLost means that the agent's lease expired without a heartbeat.
	AgentLost AgentStatus = 4
	// AgentLeft means that the agent shut down cleanly.
	AgentLeft AgentStatus = 5
)

// Offline reports whether the agent has no connection.
func (s AgentStatus) Offline() bool {
	return s == AgentDisconnected || s == AgentLost || s == AgentLeft
}

// Capability is a job type that an agent handles, with the version of its handler.
type Capability struct {
	// Type is a job type, or a pattern such as "email.*" or "*".
	Type    string `json:"type" msg:"t"`
	Version string `json:"version,omitempty" msg:"v,omitempty"`
	// Pin reports whether a job that this handler has started can continue only on the same version.
	Pin bool `json:"pin,omitempty" msg:"p,omitempty"`
	// RemoteTimeoutMillis is set if the handler's work runs elsewhere and can outlive the agent. It is the time
	// limit, in milliseconds, that the handler applies to a job without a timeout.
	RemoteTimeoutMillis int64 `json:"remote_timeout_ms,omitempty" msg:"r,omitempty"`
}

// MaxVersionBytes is the maximum length of an agent's or a handler's version.
const MaxVersionBytes = 100

// Unpinned is the pinned version that removes a job's pin in an edit. No handler can pin jobs to it.
const Unpinned = "none"

// StopAction is the way in which an agent is asked to stop.
type StopAction uint8

// Stop actions. The numeric values are stored and must not change.
const (
	// StopShutdown stops the agent's process.
	StopShutdown StopAction = 1
	// StopRestart stops the agent's process and starts it again.
	StopRestart StopAction = 2
	// StopDrain stops the agent's process and cordons the agent, so that it receives no jobs if it
	// reconnects.
	StopDrain StopAction = 3
)

var stopActionNames = [...]string{"", "shutdown", "restart", "drain"}

// String returns the action's name as used in the API and CLI.
func (o StopAction) String() string { return enumName(stopActionNames[:], o) }

// MarshalText implements encoding.TextMarshaler.
func (o StopAction) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *StopAction) UnmarshalText(text []byte) error {
	return parseEnum(stopActionNames[:], "a stop action", text, o)
}

// MaxAgentHistory is the maximum number of entries kept in an agent's history.
const MaxAgentHistory = 32

// AgentChange is an entry in an agent's history.
type AgentChange struct {
	// At is the time of the change, according to the leader's clock.
	At Time `json:"at" msg:"a"`
	// Event is the kind of change. Connection events are connected, moved (from another node), upgraded,
	// draining, disconnected, lost and left. Operator actions are cordoned, uncordoned, changed (labels) and
	// stop_requested (drain, shutdown or restart).
	Event string `json:"event" msg:"w"`
	// Additional information, such as the reason.
	Detail string `json:"detail,omitempty" msg:"d,omitempty"`
	// Node is the node that the agent was connected to.
	Node string `json:"node,omitempty" msg:"n,omitempty"`
	// By is the identity that made the change. Omitted if the agent made the change itself.
	By string `json:"by,omitempty" msg:"b,omitempty"`
}
