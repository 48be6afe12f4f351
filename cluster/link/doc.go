// Package link carries requests, one-way messages and streams between nodes.
//
// A [Mesh] keeps up to two WebSocket connections between a pair of nodes, one dialed by each node.
// A node sends all its messages, in order, on the connection that it dialed. The replies arrive on
// the same connection.
//
// Each frame holds the messages that were queued while the previous frame was being written. An
// idle connection therefore sends immediately, and a busy connection batches messages without a
// timer.
//
//	Call, Send, Stream ──▶ queue ──▶ writer ──▶ frames ──▶ reader ──▶ handlers
//	                                                                    │
//	    callers ◀── reader ◀── frames ◀── writer ◀── queue ◀── replies, items
//
// # Errors
//
// Call returns the handler's reply or the handler's *job.Error. If the request never left this
// node, the error has the kind job.Unavailable and the code "node_unreachable". If the connection
// broke after the request was sent, the error is job.ErrOutcomeUnknown.
//
// Send reports only whether the message was queued. If the connection breaks, a queued message can
// be lost. Use OnPeerConnected to detect reconnections.
//
// # Limits
//
// Each connection's queue is limited in bytes. When the queue is full, Send drops its message.
// Calls, new streams and replies wait for space instead. Each stream has its own flow-control
// window, so a slow reader blocks only its own stream. If one peer has too many requests in flight,
// the node rejects that peer's further requests with job.Overloaded. An oversized or malformed
// frame closes the connection.
//
// # Failure detection
//
// Each side sends a message at least every Config.HeartbeatInterval. Each side closes a connection
// that is silent for Config.HeartbeatTimeout. The dialing side reconnects while the connection is
// needed. When a node connects again, its old connection ends before any message from the new
// connection is handled.
//
// # Files
//
//   - mesh.go, peer.go: handlers and reconnection.
//   - call.go, stream.go: the calling side. serve.go: the serving side.
//   - conn.go: a connection's queue, reader and writer.
//   - websocket.go, frame.go, message.go: the handshake and the wire format.
package link

//go:generate go run ../../internal/cmd/msgpgen -keep-empty -unexported message.go
