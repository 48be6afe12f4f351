// Conformance tests an agent in any language against docs/reference/agent-protocol.md. It starts the
// agent's program and simulates two nodes over real WebSockets.
//
// Each test case is a script in the cases directory:
//
//	# The rule that the case checks.
//	< {"dispatch": {"job": 1, "fence": 10, "type": "conformance.echo", "payload": "hi"}}
//	> {"ack": {"job": 1, "fence": 10}}
//	> {"result": {"job": 1, "fence": 10, "outcome": "completed", "result": "hi"}}
//
// The first characters of a line give its meaning:
//
//	<  the node sends this message; omitted fields (dispatch_seq, queue, times) get defaults
//	>  the agent must send this message next for the attempt; extra fields are allowed
//	!  from here on, the agent must not send a matching message
//	-- a directive from the table in directives.go
//
// In a pattern, "*" matches any non-empty value. "$digest" stands for the digest of the child step that
// was matched last, "$other_digest" for a different one in the same format, and "$previous_seq" for the seq of
// the last matched message but one.
//
// The agent is started and welcomed before the first step, unless the script does that itself.
// Heartbeats are acknowledged unless the script removes the leader. Polls get an empty page unless
// the script responds to them.
//
// case_run.go runs a script, node.go simulates a node, and match.go compares messages. invariants.go
// checks every message against the rules that apply in all cases, such as acknowledging a job
// before executing it.
//
// The Python and Node.js SDKs must pass every case too; see scripts/sdk-python.sh and
// scripts/sdk-node.sh. The .NET SDK lacks the optional features; see scripts/sdk-dotnet.sh.
package main
