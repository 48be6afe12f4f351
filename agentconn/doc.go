// Package agentconn holds the WebSocket connections of the agents on this node, and passes messages
// between the agents and the leader. Package agentconn/relay carries those messages across nodes.
//
// A Hub makes no scheduling decisions. It upgrades a connection and reads the agent's hello. It
// then opens a session at the leader by sending an envelope that has OpenSessionHello set. From
// then on, it routes the agent's messages according to the kind table in package wire. It also
// writes the leader's messages to the agent, in order. An envelope with CloseSessionError ends the
// session.
//
// The hub also takes work off the leader:
//
//   - It validates and truncates messages.
//   - It batches log lines and progress, and streams them to subscribers.
//   - It batches the JSON output of jobs, and sends it ahead of each step, checkpoint and result.
//   - It tracks the attempts that each agent holds, so that it can report them to a new leader.
//
// A session has one reader goroutine. While its queue is not empty, it also has a writer goroutine:
//
//	socket ──▶ reader ──▶ validate, batch logs ──▶ Config.SendToLeader
//	socket ◀── writer ◀── bounded queue ◀───────── Hub.Deliver
//
// The reader sends the leader one envelope per frame. The writer sends the whole queue in as few
// frames as possible. Batches therefore grow under load, while a message for an idle session is
// sent immediately.
//
// The reader and the writer never block each other. An agent that stops reading is disconnected.
//
// # Lost messages
//
// The link to a leader on another node may lose messages. After such a loss, Hub.ReannounceSessions
// announces every session again. Each announcement lists the agent's attempts, its results and the
// dispatches that it has not acknowledged. From these lists, the leader can detect which messages
// were lost. ReannounceSessions also repeats the CloseSessionError of recently closed sessions.
//
// An agent sends a reject only once. The hub therefore repeats the reject until the leader has
// acknowledged a later heartbeat.
//
// # Using coder/websocket
//
// The design follows from these properties of the WebSocket library:
//
//   - A context that expires during any Read or Write closes the whole connection. A session
//     therefore has one long-lived reader and one writer with a bounded queue, and uses socket
//     deadlines for its timeouts.
//   - The default read limit is only 32 KiB. The hub disables that limit and enforces
//     wire.MaxFrameSize itself, so that it can report the error to the agent.
//   - Ping only returns if another goroutine is reading from the connection.
//   - Accept completes the upgrade, after which no HTTP error can be sent. Authenticate the request
//     before it reaches Hub.Handler.
//   - Compression costs memory for each connection. Keep it disabled.
//
// # Files
//
//	hub.go             Hub, its configuration and the session registry; drain.go redirects agents
//	upgrade.go         the WebSocket handshake; hello.go validates the first message
//	authorize.go       what an agent may claim
//	session.go         the reader and the end of a session; writer.go has the send queue
//	route.go           where each message goes; validate.go checks and truncates it
//	attempts.go        the attempts that an agent holds
//	announce.go        announces sessions to the leader
//	steps.go           steps that create children or read outcomes
//	mask.go            masking the values of secrets in an attempt's messages
//	closed_sessions.go repeats the end of a session; rejects.go repeats rejects
//	log_batcher.go     batching and rate limiting of job logs; log_subscriber.go streams them live
//	job_output.go      streamed job output and its flow control; output_reader.go reads it
//	output_storage.go  sends that output to the leader; unstored_output.go holds it until it is stored
//	calls.go           calls to agents; call_input.go streams their input
//	user_messages.go   messages to and from agents
//	payloads.go        the memory of outgoing calls and messages; large_frames.go limits incoming frames
package agentconn
