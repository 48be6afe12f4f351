// Package wire defines the agent protocol: its messages, the frames that carry them, and the
// envelopes in which a node relays them to and from the leader.
// docs/reference/agent-protocol.md describes the protocol from an agent's side.
//
// A frame is an array of messages. A message is an object with exactly one field, whose name is the
// kind: [{"ack":{…}},{"result":{…}}]. A receiver skips unknown kinds and fields. In the subprotocol
// orrery.v1.json, a frame is one WebSocket text message of JSON. In orrery.v1.msgpack, it is one
// binary message of MessagePack with the same field names.
//
// To add a kind of message, add a struct, a field of Message and a row in the table in kind.go. The
// tests fail if one of them is missing.
//
// The main files are:
//
//	message.go   the messages; call.go and steps.go have those for calls and durable steps
//	kind.go      the name and destination of each kind
//	frame.go     encoding and decoding; scan.go enforces the limits before anything is allocated
//	envelope.go  the envelope between a node and the leader
//	pool.go      pooled message slices
package wire

//go:generate go run ../../cmd/msgpgen -keep-empty message.go
//go:generate go run ../../cmd/msgpgen -keep-empty envelope.go
//go:generate go run ../../cmd/msgpgen -keep-empty -unexported capability.go
