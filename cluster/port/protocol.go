package port

import "fmt"

// NodeProtocol is the version of everything that nodes exchange: messages, log entries and
// snapshots. Nodes with different values reject each other's connections and gossip packets.
//
// A change to one of these formats can either be enabled by a new cluster version or take effect
// unconditionally. If it takes effect unconditionally, increment NodeProtocol. Unconditional
// changes are allowed only before the first release. See docs/internals/compatibility.md.
const NodeProtocol = 13

// incompatibilityReason explains why two nodes cannot be in the same cluster. It returns "" if they can.
func incompatibilityReason(local, remote hello) string {
	if local.NodeProtocolVersion == remote.NodeProtocolVersion {
		return ""
	}
	return fmt.Sprintf("node %s (version %s) uses node protocol %d, but node %s (version %s) uses node protocol %d; %s",
		remote.NodeID, remote.Version, max(remote.NodeProtocolVersion, 1), local.NodeID, local.Version, local.NodeProtocolVersion, sameVersionAdvice)
}

const sameVersionAdvice = "stop all nodes, then start them all with the newer version"

// incompatibleRejectReason returns the hello.RejectReason to send to a node with a different
// protocol version. Unlike the other reasons, it is a readable message and not a code. Builds with
// protocol version 1 do not compare versions, so they can only print the reason that they receive.
func incompatibleRejectReason(local hello) string {
	return fmt.Sprintf("incompatible version: it requires node protocol %d; %s", local.NodeProtocolVersion, sameVersionAdvice)
}
