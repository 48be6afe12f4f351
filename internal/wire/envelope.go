package wire

// Envelope carries messages of one agent's session between the node that holds
// its socket and the leader. Order within a session is kept in both directions.
type Envelope struct {
	// Session names the connection. It is unique in the cluster.
	Session string `msg:"s"`
	// Node holds the socket.
	Node string `msg:"n"`
	// Agent is the agent's id.
	Agent string `msg:"a"`
	// OpenSessionHello opens the session at the leader. It is set in the first envelope of a session, and
	// whenever the session is announced again, with the attempts that the agent holds at that time.
	OpenSessionHello *Hello `msg:"u,omitempty"`
	// Reannounced is set with OpenSessionHello if the agent has already been welcomed to this session, and
	// with CloseSessionError if the node no longer knows what it dispatched to the agent.
	Reannounced bool `msg:"g,omitempty"`
	// UnackedDispatches accompanies OpenSessionHello and CloseSessionError. It lists the dispatches that the node
	// has written to the agent (or, with OpenSessionHello, has queued) and that the agent has not
	// acknowledged. Any other unacknowledged dispatch will never reach the agent.
	UnackedDispatches []HeldAttempt `msg:"t,omitempty"`
	// CloseSessionError ends the session. From a node, it means that the connection is gone. From the
	// leader, it tells the node to send this error to the agent and close the connection.
	CloseSessionError *Error `msg:"d,omitempty"`
	// Messages are the agent's, or for the agent.
	Messages []Message `msg:"m,omitempty"`
}
