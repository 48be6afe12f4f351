// Package port implements the cluster port: one TCP and UDP address for all traffic between nodes.
//
// TCP connections use TLS 1.3, and both sides prove that they have the cluster key (see package
// keyring). The dialer selects a protocol with ALPN, and the connection is delivered to that
// protocol's listener. After the handshake, each side sends a hello with its node ID, which must
// match its certificate, its cluster ID and its version. Nodes reject each other if they belong to
// different clusters or have a different [NodeProtocol].
//
// Until a peer has authenticated, its connection is limited to five seconds and 16 KiB of input.
// When there are too many such connections, the oldest one from the host with the most is closed,
// so a flood from one host does not lock out others.
//
// This package only binds the UDP socket. Package gossip encrypts the packets.
//
// # Files
//
//   - port.go, listener.go, advertise.go: binding, listeners and the advertised address.
//   - dial.go, accept.go: the two sides of the handshake.
//   - hello.go, protocol.go: the hello message and protocol compatibility.
//   - handshake_gate.go: the limit on unauthenticated connections.
package port
