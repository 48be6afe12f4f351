package job

//go:generate go run ../../internal/msgpgen agent.go

//msgp:replace Time with:int64
//msgp:replace Duration with:int64
//msgp:replace State with:uint8
//msgp:replace OrderAction with:uint8
//msgp:ignore OrderAction
//msgp:replace JSON with:[]byte

// AgentStatus is how an agent stands as the cluster recorded it.
type AgentStatus uint8

// The statuses. The numbers are stored and never change.
const (
	// AgentReady is connected and takes work.
	AgentReady AgentStatus = iota + 1
	// AgentDraining is connected, finishes what it has, and takes nothing new.
	AgentDraining
	// AgentDisconnected has no connection; its leases may still run.
	AgentDisconnected
	// AgentLost was silent for longer than its lease.
	AgentLost
	// AgentLeft has said goodbye.
	AgentLeft
)

// Offline reports whether the agent has no connection.
func (s AgentStatus) Offline() bool {
	return s == AgentDisconnected || s == AgentLost || s == AgentLeft
}

// Capability is a job type that an agent handles, and in which version.
type Capability struct {
	Type    string `json:"type" msg:"t"`
	Version string `json:"version,omitempty" msg:"v,omitempty"`
}

// Agent is the row of one agent: who it is and what it can do. How busy it is
// right now is soft state and not in here.
type Agent struct {
	// ID is chosen by the agent and stays the same when it reconnects.
	ID string `json:"id" msg:"id"`
	// Namespace is the one whose jobs it executes; "" is the default one.
	Namespace    string       `json:"namespace,omitempty" msg:"ns,omitempty"`
	Name         string       `json:"name" msg:"n"`
	Group        string       `json:"group,omitempty" msg:"g,omitempty"`
	Labels       Labels       `json:"labels,omitempty" msg:"l,omitempty"`
	Capabilities []Capability `json:"capabilities" msg:"c"`
	// Queues are those that the agent takes work from.
	Queues []string `json:"queues" msg:"q"`
	// Slots is how many jobs it runs at once.
	Slots int `json:"slots" msg:"s"`
	// Version is that of the agent's program.
	Version string `json:"version,omitempty" msg:"v,omitempty"`

	Status AgentStatus `json:"status" msg:"st"`
	// Session is the newest connection; Node is the node that holds it.
	Session string `json:"session,omitempty" msg:"se,omitempty"`
	Node    string `json:"node,omitempty" msg:"no,omitempty"`
	// SessionLogIndex is the log index at which Session was recorded. Attempts with a
	// greater fence were dispatched while it was the newest.
	SessionLogIndex uint64 `json:"-" msg:"si,omitempty"`

	// ServerLabels, Cordoned and Order are what operators have said of the agent. Only they change
	// it, also while the agent is away. ServerLabels win over those that it has given itself.
	ServerLabels Labels `json:"server_labels,omitempty" msg:"sl,omitempty"`
	// Cordoned says why the agent begins no jobs; nil while it may.
	Cordoned *Pause `json:"cordoned,omitempty" msg:"co,omitempty"`
	// Order is what the agent was told to do and has not done yet; nil is nothing.
	Order *Order `json:"order,omitempty" msg:"or,omitempty"`

	// History is what has happened to the agent, the newest MaxAgentHistory, oldest first.
	History []AgentChange `json:"-" msg:"hi,omitempty"`

	// FirstSeenAt, ConnectedAt and DisconnectedAt are the leader's clock.
	FirstSeenAt    Time `json:"first_seen_at" msg:"fs"`
	ConnectedAt    Time `json:"connected_at" msg:"ca"`
	DisconnectedAt Time `json:"disconnected_at,omitempty,omitzero" msg:"da,omitempty"`
}

// State says in a word how the agent stands: cordoned or draining for one that is connected and
// gets no jobs, and else its status.
func (a *Agent) State() string {
	switch {
	case a.Status.Offline():
		return a.Status.String()
	case a.Order != nil:
		return AgentDraining.String()
	case a.Cordoned != nil:
		return "cordoned"
	}
	return a.Status.String()
}

// HasOperatorSettings reports whether operators have said something of the agent that lasts.
func (a *Agent) HasOperatorSettings() bool { return len(a.ServerLabels) > 0 || a.Cordoned != nil }

// AcceptsJobs reports whether the agent may be given jobs, as far as operators have said.
func (a *Agent) AcceptsJobs() bool { return a.Cordoned == nil && a.Order == nil }

// AllLabels are the labels by which the agent is chosen.
func (a *Agent) AllLabels() Labels {
	if len(a.ServerLabels) == 0 {
		return a.Labels
	}
	all := make(Labels, 0, len(a.Labels)+len(a.ServerLabels))
	own := a.Labels
	for _, l := range a.ServerLabels {
		for len(own) > 0 && own[0].Key < l.Key {
			all, own = append(all, own[0]), own[1:]
		}
		if len(own) > 0 && own[0].Key == l.Key {
			own = own[1:]
		}
		all = append(all, l)
	}
	return append(all, own...)
}

// Label returns the value of one of them.
func (a *Agent) Label(key string) (string, bool) {
	if v, ok := a.ServerLabels.Get(key); ok {
		return v, true
	}
	return a.Labels.Get(key)
}

// OrderAction is what an agent can be told to do.
type OrderAction uint8

// The orders. The numbers are stored and never change.
const (
	// OrderShutdown ends the agent's process.
	OrderShutdown OrderAction = iota + 1
	// OrderRestart ends it, and begins it anew.
	OrderRestart
	// OrderDrain ends it, and cordons the agent: should the process come back, it gets no jobs.
	OrderDrain
)

var orderActionNames = [...]string{"", "shutdown", "restart", "drain"}

// String returns the word used in API, CLI and docs.
func (o OrderAction) String() string { return enumName(orderActionNames[:], o) }

// MarshalText implements encoding.TextMarshaler.
func (o OrderAction) MarshalText() ([]byte, error) { return []byte(o.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (o *OrderAction) UnmarshalText(text []byte) error {
	return parseEnum(orderActionNames[:], "an order", text, o)
}

// Order is what an agent was told to do.
type Order struct {
	Action OrderAction `json:"to" msg:"t"`
	// Immediate means that the agent doesn't wait for the end of its jobs: they have as long as it gives
	// them when it is stopped.
	Immediate bool `json:"now,omitempty" msg:"n,omitempty"`
	// Deadline is when it waits no longer for them; zero is as long as they take.
	Deadline Time `json:"until,omitempty,omitzero" msg:"u,omitempty"`
	// At and By are as in Pause.
	At     Time   `json:"at" msg:"a"`
	By     string `json:"by,omitempty" msg:"b,omitempty"`
	Reason string `json:"reason,omitempty" msg:"r,omitempty"`
	// LogIndex is that of the log entry, by which it is told from others.
	LogIndex uint64 `json:"-" msg:"i"`
}

// MaxAgentHistory bounds what is remembered of an agent.
const MaxAgentHistory = 32

// AgentChange is one thing that has happened to an agent.
type AgentChange struct {
	At Time `json:"at" msg:"a"`
	// Event is a word: connected, moved, upgraded, draining, disconnected, lost, left; of what operators
	// have said cordoned, uncordoned, changed, and told for an order.
	Event string `json:"what" msg:"w"`
	// Detail says more of it, such as a reason; "" is nothing.
	Detail string `json:"detail,omitempty" msg:"d,omitempty"`
	// Node is where the agent was connected, By the name of the token with which it was done.
	Node string `json:"node,omitempty" msg:"n,omitempty"`
	By   string `json:"by,omitempty" msg:"b,omitempty"`
}
