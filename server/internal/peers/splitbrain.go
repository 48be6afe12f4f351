package peers

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/cluster/port"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/text/remedy"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

// This file keeps a node from running as a second cluster alongside the real cluster. A node is at
// risk if its data directory is:
//   - Empty, because the disk was replaced.
//   - A clone of another node's directory.
//   - An old copy.
//
// The node detects these cases from connections on the cluster port. For example, after a disk is
// replaced, the real cluster keeps dialing this node's address to reach the member that used to run
// there.

const (
	// soloBootstrapDelay is how long a node with --bootstrap-expect 1 waits before it bootstraps a
	// new cluster. The delay gives an existing cluster time to contact the node. The members of a
	// cluster try to reconnect at least every two seconds, so the delay spans more than one
	// attempt.
	soloBootstrapDelay = 5 * time.Second
	// cloneSearchTimeout limits how long a one-node cluster spends at startup checking whether it
	// is a clone of a running node. The node checks by contacting the --join addresses, and rejects
	// writes in the meantime.
	cloneSearchTimeout = 3 * time.Second
	// addressClaimTTL is how long an addressConflict stays valid after the last connection attempt.
	addressClaimTTL = 30 * time.Second
)

// addressConflict records that another cluster expects one of its members at this node's address. This
// node finds out when a node of the other cluster connects and asks for that member. Only the most
// recent claim is kept.
type addressConflict struct {
	mu         sync.Mutex
	claimant   port.PeerMismatch
	lastSeenAt time.Time
}

func (c *addressConflict) set(peer port.PeerMismatch) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.claimant = peer
	c.lastSeenAt = time.Now()
}

func (c *addressConflict) recentClaimant() (port.PeerMismatch, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.claimant, !c.lastSeenAt.IsZero() && time.Since(c.lastSeenAt) < addressClaimTTL
}

// seedAddresses returns the --join addresses and the members' last known addresses.
//
// A paused node without peers waits to be contacted, because it may be a recovery drill that still has the
// --join addresses of production. It would raise a conflict there, and could recruit production's empty nodes.
func (n *Network) seedAddresses() []string {
	members := n.cfg.DataDir.PeerAddresses()
	if len(members) == 0 && n.cfg.Machine.Settings().Paused {
		return nil
	}
	return slices.Concat(n.cfg.JoinAddrs, members)
}

// onPeerMismatch handles a connection that the cluster port rejected even though the peer has the
// correct cluster key.
func (n *Network) onPeerMismatch(peer port.PeerMismatch) {
	ownClusterID := n.storedOrPendingClusterID()
	if peer.ClusterID == "" || peer.ClusterID == ownClusterID {
		return
	}

	// The peer belongs to another cluster. If it dialed a specific node, that cluster has a member at this address.
	if peer.ExpectedNodeID != "" {
		n.addressConflict.set(peer)
		n.detectSecondCluster()
	}

	// A node without a cluster tries to join the peer's. A node with a cluster can only report the conflict.
	if ownClusterID == "" {
		n.gossip.JoinInBackground(peer.Address)
		return
	}
	n.identityConflictTracker.RecordForeignNode(peer.NodeID, peer.Address, peer.ClusterID)
}

func (n *Network) onClone(address string, older bool) {
	n.identityConflictTracker.RecordClone(n.localNodeID, n.clusterPort.AdvertisedAddress(), address, older)
}

// admitPeerUnlessDataOutdated reports whether to keep a connection to a peer from the same cluster.
//
// It rejects the peer if this node's Raft configuration lists only this node, and this node has
// never seen the peer as a member. There are two explanations for such a peer:
//   - The peer was removed without this node's knowledge, for example before this node joined.
//   - This data directory is a copy from before the peer joined. The copy's log entries could not
//     be distinguished from those of the real cluster, so this node has to stop.
//
// This node stops only if the peer still lists it as a member at a log index after the one at which
// this node became the only member. A removed node cannot have applied such an entry. In every
// other case, this node reports a conflict and keeps running.
func (n *Network) admitPeerUnlessDataOutdated(node, address string, memberAtIndex uint64) bool {
	if n.cfg.DataDir.HasSeenMember(node) {
		return true
	}

	servers := n.raftNode.Status().Servers
	if len(servers) == 0 { // Raft has not started, so do not stop this node yet; its log may list more members
		_, stored := n.cfg.Machine.Configuration()
		return stored == nil || len(raft.DecodeConfiguration(stored).Servers) > 1
	}
	isOnlyMember := len(servers) == 1 && servers[0].ID == n.localNodeID
	if !isOnlyMember {
		return true
	}

	if !n.raftNode.IsLeader() {
		return false // the stored configuration may be behind the log; decide when the peer reconnects
	}

	if aloneSince, _ := n.cfg.Machine.Configuration(); memberAtIndex > aloneSince {
		n.recordSplitBrain(datadir.SplitBrainEvidence{
			NodeID:       node,
			Address:      address,
			ClusterID:    n.storedOrPendingClusterID(),
			OutdatedCopy: true,
		})
	} else {
		n.identityConflictTracker.RecordUnknownMember(node, address)
	}
	return false
}

// memberAtIndex implements port.Config.MemberAtIndex.
func (n *Network) memberAtIndex(node string) uint64 {
	status := n.raftNode.Status()
	if _, member := membership.FindServer(status.Servers, node); !member {
		return 0
	}
	return status.AppliedIndex
}

// bootstrapDelayReason returns why this node may not bootstrap a cluster yet, or "" if it may. The
// argument is the time since the node started looking for other nodes.
func (n *Network) bootstrapDelayReason(waited time.Duration) string {
	if peer, ok := n.addressConflict.recentClaimant(); ok {
		return fmt.Sprintf("cluster %s lists this node's address as a member; contacting node %s at %s to join that cluster",
			peer.ClusterID, peer.NodeID, peer.Address)
	}

	switch {
	case n.cfg.NewClusterErr != nil:
		return n.cfg.NewClusterErr.Error()
	case !n.gossip.TriedAllSeeds():
		return "looking for an existing cluster at the --join addresses"
	case n.cfg.BootstrapExpect == 1 && waited < soloBootstrapDelay:
		return fmt.Sprintf("waiting %s for an existing cluster to contact this node before starting a new cluster", soloBootstrapDelay)
	}
	return ""
}

// CheckSplitBrain returns an error if this node may be running as a second cluster alongside the
// real cluster. The problem is detected only while this node is the only member of its cluster.
func (n *Network) CheckSplitBrain() error {
	// Keep the next two checks in this order. The first checks that the search for clones of this
	// node has finished. The second checks whether the search found a clone. In the opposite order,
	// the search could find a clone and finish between the checks, and the clone would be missed.
	isSearching := !n.gossip.TriedAllSeeds() && time.Since(n.openedAt) < cloneSearchTimeout
	if isSearching && len(n.PeerIDs()) == 0 {
		return job.Errorf(job.Unavailable, "node_joining", "this node is starting and has not tried its --join addresses yet").
			WithHint("try again in a few seconds")
	}
	if n.identityConflictTracker.HasOlderClone() && len(n.PeerIDs()) == 0 {
		return job.Errorf(job.Unavailable, "duplicate_node", "this node is a copy of another running node, and is about to stop").
			WithHint("use the other node")
	}
	return n.CheckSecondCluster()
}

// CheckSecondCluster returns an error if this node has ever detected that it forms a second cluster
// alongside the real one. The detection is stored in the data directory, and only a recovery clears
// it.
//
// The error persists even if the real cluster stops contacting this node. That cluster may just be
// down, or may have removed the member that it expected at this address.
func (n *Network) CheckSecondCluster() error {
	n.detectSecondCluster()
	evidence, found := n.cfg.DataDir.SplitBrain()
	if !found {
		return nil
	}

	problem, advice := describeSplitBrain(evidence)
	n.identityConflictTracker.RecordPermanent(problem + "; " + advice)
	return job.Errorf(job.Unavailable, "second_cluster", "%s", problem).WithHint("%s", advice)
}

// detectSecondCluster records a split brain if this node has formed its own single-node cluster at
// an address where another cluster expects a member. This can happen if the node starts with an
// empty data directory and one of these is true:
//   - The node was started without --cluster.
//   - The other cluster was unreachable when the node started.
//
// Nothing is recorded if this node's cluster has ever had several members, or if an operator
// recovered or rebuilt it. Such a cluster may run on the addresses of an old cluster, and a
// leftover node of the old cluster must not stop it.
func (n *Network) detectSecondCluster() {
	peer, ok := n.addressConflict.recentClaimant()
	if !ok {
		return
	}
	wasRebuilt := len(n.cfg.Machine.Settings().FormerClusterIDs) > 0
	if n.cfg.DataDir.HasSeenAnyMember() || wasRebuilt {
		return
	}

	if ownClusterID := n.storedOrPendingClusterID(); ownClusterID == "" || ownClusterID == peer.ClusterID {
		return
	}
	if servers := n.raftNode.Status().Servers; len(servers) == 1 && servers[0].ID == n.localNodeID {
		n.recordSplitBrain(datadir.SplitBrainEvidence{
			NodeID:         peer.NodeID,
			Address:        peer.Address,
			ClusterID:      peer.ClusterID,
			ExpectedNodeID: peer.ExpectedNodeID,
		})
	}
}

func (n *Network) recordSplitBrain(evidence datadir.SplitBrainEvidence) {
	if err := n.cfg.DataDir.RecordSplitBrain(evidence); err != nil {
		n.cfg.Log.Warn("node.json could not be updated; retrying", obs.Err(err))
	}
}

// CheckDataDir returns an error if dir has recorded a split brain that forbids starting the node.
//
//   - If dir is an outdated copy of a data directory, the node must not start.
//   - If dir belongs to a second cluster, the node may start so that the operator can read its
//     jobs. It must not start in standalone mode, because it would then accept writes.
func CheckDataDir(dir *datadir.Dir, standalone bool) error {
	evidence, found := dir.SplitBrain()
	forbidsStart := found && (evidence.OutdatedCopy || standalone)
	if !forbidsStart {
		return nil
	}
	problem, advice := describeSplitBrain(evidence)
	return fmt.Errorf("%s; %s", problem, advice)
}

// describeSplitBrain returns a description of the split brain, and advice for the operator. The
// advice offers two options: rejoin the original cluster, or keep this node as a separate cluster.
func describeSplitBrain(evidence datadir.SplitBrainEvidence) (problem, advice string) {
	if evidence.OutdatedCopy {
		problem = fmt.Sprintf("this data directory is a copy from before node %s at %s joined the cluster; "+
			"any jobs that this node has accepted since it started exist only here", evidence.NodeID, evidence.Address)
		advice = remedy.RejoinAdvice + "; to keep this copy as a separate cluster instead, run `orrery cluster recover` on it"
		return problem, advice
	}

	problem = fmt.Sprintf("this node has started a new cluster, but node %s at %s expects member %s of cluster %s at this address",
		evidence.NodeID, evidence.Address, evidence.ExpectedNodeID, evidence.ClusterID)
	advice = fmt.Sprintf("to rejoin that cluster, make sure that a majority of its members are running, save a list of this node's jobs (`orrery job ls`), stop the node, move its data directory aside and start it with --join %s and without --bootstrap-expect; "+
		"to keep the new cluster and its jobs, stop this node, run `orrery cluster recover` on it, start it again and run `orrery cluster resume`", evidence.Address)
	return problem, advice
}
