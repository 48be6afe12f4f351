package wire

// Envelope carries the messages of one agent session between the agent's node and the leader. Order
// is preserved within a session in both directions.
type Envelope struct {
	// Session is the ID of the connection, which is unique in the cluster.
	Session string `msg:"s"`
	// Node is the ID of the node that the agent is connected to.
	Node string `msg:"n"`
	// Agent is the agent's key: its ID, qualified by its namespace.
	Agent string `msg:"a"`
	// Identity is the stored identity that authenticated the connection, or "" if there is none. It is
	// set only in envelopes to the leader.
	Identity string `msg:"i,omitempty"`
	// OpenSessionHello opens the session at the leader. It is set in the first envelope of a
	// session. It is set again whenever the node reannounces the session to a leader. The Hello
	// lists the attempts that the agent holds at that time.
	OpenSessionHello *Hello `msg:"u,omitempty"`
	// DeclarationsDigest identifies the hello's declarations, if it has any. The hello omits them if the node has
	// sent the same ones to this leader within DeclarationsResendInterval.
	DeclarationsDigest string `msg:"dd,omitempty"`
	// Address is the IP address from which the agent connected. It is set with OpenSessionHello.
	Address string `msg:"ad,omitempty"`
	// The meaning of Reannounced depends on which other field is set:
	//   - With OpenSessionHello, true means that the agent has already received a Welcome message
	//     in this session.
	//   - With CloseSessionError, true means that the node no longer has a record of the session's
	//     dispatches.
	Reannounced bool `msg:"g,omitempty"`
	// Resumption is set with OpenSessionHello if the agent has nothing to resend. The leader may then
	// take over the session without sending another Welcome.
	Resumption *Resumption `msg:"r,omitempty"`
	// UnackedDispatches lists the dispatches that the node has sent and the agent has not yet
	// acknowledged. It is set only together with OpenSessionHello or CloseSessionError. With
	// OpenSessionHello, it also lists the dispatches that are still queued on the node.
	//
	// The leader compares this list with its own unacknowledged dispatches. It can assume that a
	// dispatch missing from the list will never reach the agent.
	UnackedDispatches []AssignedAttempt `msg:"t,omitempty"`
	// CloseSessionError ends the session. From a node, it means that the connection has closed.
	// From the leader, it instructs the node to send this error to the agent and close the
	// connection.
	CloseSessionError *Error `msg:"d,omitempty"`
	// Messages are the messages from or to the agent.
	Messages []Message `msg:"m,omitempty"`
}

// Codes of a CloseSessionError for a connection that the agent's side ended, with and without a close frame.
const (
	CodeClosed = "closed"
	CodeLost   = "lost"
)

// Resumption holds the state that a leader would otherwise exchange with the agent itself.
type Resumption struct {
	// LeaseMillis and RestoreIndex come from the session's latest Welcome.
	LeaseMillis  int64  `msg:"l"`
	RestoreIndex uint64 `msg:"r"`
	// Gauges come from the session's latest Heartbeat.
	Gauges map[string]float64 `msg:"g"`
}
