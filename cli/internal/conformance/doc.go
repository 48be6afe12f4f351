// Package conformance checks an agent, in whatever language, against the agents' protocol
// (docs/agent-protocol.md): it starts the agent's program, plays the nodes of a cluster
// over real WebSockets, and watches what comes. `orrery agent conformance` is its command
// line.
//
// A case is a transcript in the folder cases, written as those of the protocol's
// documentation, from the agent's side:
//
//	# What is checked, in a sentence.
//	< {"dispatch": {"job": 1, "fence": 10, "type": "conformance.echo", "payload": "hi"}}
//	> {"ack": {"job": 1, "fence": 10}}
//	> {"result": {"job": 1, "fence": 10, "outcome": "completed", "result": "hi"}}
//
//	<  the node sends it; what the script leaves out (number, queue, times) is filled in
//	>  the agent has to send this next of the attempt; other fields may be there too
//	!  from here on the agent must not send such a message
//	-- something happens, or is waited for: see the table in events.go
//
// Before the first step the agent is started and welcomed, unless the script does that
// itself. Heartbeats are answered unless a script takes the leader away.
//
// What holds in every case is not written in each: rules.go looks at every message, so
// that an agent that executes before it acknowledges, or leaves an attempt out of a
// heartbeat, fails wherever that happens.
//
// scripts/sdk-node.sh and scripts/sdk-python.sh play all cases with the SDKs for other
// languages, so a new case is one that these have to pass, too.
package conformance
