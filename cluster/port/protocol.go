package port

import "fmt"

// NodeProtocol is the version of everything that nodes exchange: messages, log entries and
// snapshots. Nodes with different values reject each other's connections and gossip packets.
//
// A change to one of these formats can either be enabled by a new cluster version or take effect
// unconditionally. If it takes effect unconditionally, increment NodeProtocol. Unconditional
// changes are allowed only before the first release. See docs/internals/compatibility.md.
const NodeProtocol = 1

// incompatibilityReason explains why two nodes cannot be in the same cluster. It returns "" if they can.
func incompatibilityReason(local, remote hello) string {
	if local.NodeProtocolVersion == remote.NodeProtocolVersion {
		return ""
	}
	return fmt.Sprintf("node %s (version %s) uses node protocol %d, but node %s (version %s) uses node protocol %d; %s",
		remote.NodeID, remote.Version, remote.NodeProtocolVersion,
		local.NodeID, local.Version, local.NodeProtocolVersion, sameVersionAdvice)
}

const sameVersionAdvice = "stop all nodes, then start them all with the newer version"
