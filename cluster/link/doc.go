// Package link carries requests, one-way messages and streams between nodes.
//
// A [Mesh] keeps one WebSocket connection per pair of nodes and direction. A node sends all its
// messages, in order, on the connection that it dialed, and receives the replies there. Each frame
// holds the messages that were queued while the previous frame was being written, so an idle link
// sends immediately and a busy one batches without a timer.
//
//	Call, Send, Stream ──▶ queue ──▶ writer ──▶ frames ──▶ reader ──▶ handlers
//	                                                                     │
//	    callers ◀── reader ◀── frames ◀── writer ◀── queue ◀── replies, items
//
// # Errors
//
// Call returns the handler's reply or its *job.Error. If the request never left this node, the
// error has the kind job.Unavailable and the code "node_unreachable". If the connection broke after
// the request was sent, the error is job.ErrOutcomeUnknown. Send reports only whether the message
// was queued. A queued message can be lost with its connection; OnPeerDisconnected and OnPeerConnected report
// reconnections.
//
// # Limits
//
// Each connection's queue is limited in bytes. When it is full, calls, new streams and replies
// wait, and Send drops its message. Each stream has its own flow-control window, so a slow reader
// blocks only that stream. A node with too many requests in flight from one peer rejects more with
// job.Overloaded. An oversized or malformed frame closes the connection.
//
// # Failure detection
//
// Both sides send at least every Config.HeartbeatInterval, and close a connection that is silent
// for Config.HeartbeatTimeout. The dialing side reconnects while the connection is needed. When a
// node connects again, its older connection ends before any message of the new one is handled.
//
// # Files
//
//   - mesh.go, peer.go: handlers, inbound connections and reconnection.
//   - call.go, stream.go: the calling side. serve.go: the serving side.
//   - conn.go: a connection's queue, reader and writer.
//   - websocket.go, frame.go, message.go: the handshake and the wire format.
package link

//go:generate go tool -modfile=../../tools.mod msgp -unexported=true -tests=false -io=false -file=message.go -o=message_gen.go
