// Package relay connects agents to the leader, and API clients to agents, across nodes.
//
// An agent may connect to any node, but only the leader schedules jobs. On the leader, a Relay
// passes envelopes directly between the agentconn.Hub and the scheduler. On any other node, the
// Relay sends envelopes over the links between nodes. The Relay also lets the HTTP API reach every
// agent and the leader's scheduler, no matter which node serves the request.
//
// A link may lose messages. To recover, a node announces its sessions to the leader again,
// including the attempts that each agent holds. A change of leader needs the same announcement, so
// there is no separate recovery mechanism. A node announces its sessions when:
//
//   - a term starts
//   - a link to or from the leader reconnects
//   - a message was dropped
//
// The main files are:
//
//	relay.go          Relay, its dependencies and the RPC methods between nodes
//	envelopes.go      forwarding between agents and the leader
//	resync.go         leader tracking and re-announcement of sessions
//	heartbeats.go     batching of heartbeats and announcements
//	call.go           calls to agents on any node; call_input.go streams their input
//	log_stream.go     live job logs; output.go streams job output
//	user_messages.go  messages to and from agents
//	stream.go         the encoding that those streams share
//	queries.go        queries to the leader's scheduler; agent_load.go caches agent loads
package relay
