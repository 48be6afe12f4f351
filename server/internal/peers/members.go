package peers

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/cluster/gossip"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// PeerIDs returns the IDs of the other members in the Raft configuration.
func (n *Network) PeerIDs() []string {
	var ids []string
	for _, s := range n.raftNode.Servers() {
		if s.ID != n.cfg.DataDir.NodeID() {
			ids = append(ids, s.ID)
		}
	}
	return ids
}

// AgentHostIDs returns the IDs of the other nodes that agents may be connected to. The list
// includes the members in the Raft configuration. It also includes the nodes of this cluster that
// gossip reports as alive.
//
// The Raft configuration alone is not enough. If this node started from an old copy of a data
// directory, its configuration can lack members even after the node has caught up.
func (n *Network) AgentHostIDs() []string {
	ids := n.PeerIDs()
	clusterID := n.storedClusterID()
	for _, peer := range n.gossip.Peers() {
		isSameCluster := clusterID != "" && peer.ClusterID == clusterID
		if isSameCluster && peer.Alive && !slices.Contains(ids, peer.NodeID) {
			ids = append(ids, peer.NodeID)
		}
	}
	return ids
}

// peerSyncInterval is the interval between the passes of SyncMembersLoop. A change reported by
// gossip triggers an additional pass.
const peerSyncInterval = 2 * time.Second

// SyncMembersLoop keeps a link open to every other member until ctx ends. It also saves the
// members' addresses for the next start. It returns an error if the data directory turns out to be
// an outdated copy.
func (n *Network) SyncMembersLoop(ctx context.Context) error {
	changed := make(chan struct{}, 1)
	n.gossip.OnChange(func() {
		chanutil.Notify(changed)
	})
	tick := time.NewTicker(peerSyncInterval)
	defer tick.Stop()

	var linked []string
	warned := false
	for {
		if err := CheckDataDir(n.cfg.DataDir, false); err != nil {
			return err
		}

		peerIDs := n.PeerIDs()
		n.updateLinks(linked, peerIDs)
		linked = peerIDs
		n.cfg.OnMembersSynced()

		if len(peerIDs) > 0 && n.cfg.BootstrapExpect == 1 && !warned {
			warned = true
			n.cfg.Log.WarnContext(ctx, "replace --bootstrap-expect 1 with --join now that the cluster has other nodes; otherwise, this node will start a second cluster if it loses its data while the other nodes are unreachable")
		}

		err := n.writeMembersToIdentityFile(peerIDs)
		if isOutOfDescriptors(err) {
			n.cfg.Log.WarnContext(ctx, "node.json could not be updated; retrying", obs.Err(err))
		} else if err != nil {
			return err
		}

		n.gossip.UpdateMeta()
		select {
		case <-ctx.Done():
			n.SaveMembersOrWarn(ctx)
			return nil
		case <-tick.C:
		case <-changed:
		}
	}
}

// updateLinks connects to the nodes that are only in wanted, and disconnects from those that are only in linked.
func (n *Network) updateLinks(linked, wanted []string) {
	for _, id := range wanted {
		if !slices.Contains(linked, id) {
			n.linkMesh.KeepConnected(id)
		}
	}
	for _, id := range linked {
		if !slices.Contains(wanted, id) {
			n.linkMesh.Disconnect(id)
		}
	}
}

// writeMembersToIdentityFile writes the cluster ID and the members' addresses to node.json.
func (n *Network) writeMembersToIdentityFile(peerIDs []string) error {
	if len(peerIDs) > 0 {
		var addrs []string
		for _, id := range peerIDs {
			if addr := n.addressOf(id); addr != "" {
				addrs = append(addrs, addr)
			}
		}
		if err := n.cfg.DataDir.SetPeers(peerIDs, addrs); err != nil {
			return err
		}
	}
	return n.cfg.DataDir.SetClusterID(n.cfg.Machine.ClusterID())
}

// SaveMembersOrWarn updates node.json immediately instead of waiting for SyncMembersLoop, and logs
// any failure.
//
// The cluster ID must reach node.json as early as possible. Suppose that the node lost its log and
// database while node.json had no cluster ID. The node would then look like a new node, and could
// cast a second vote under its old node ID.
func (n *Network) SaveMembersOrWarn(ctx context.Context) {
	if err := n.writeMembersToIdentityFile(n.PeerIDs()); err != nil {
		n.cfg.Log.WarnContext(ctx, "node.json could not be updated", obs.Err(err))
	}
}

// PeerURL returns the API URL of another node, or "" if gossip has not reported it.
func (n *Network) PeerURL(id string) string {
	peer, _ := n.gossip.Peer(id)
	return peer.HTTPAddress
}

// PeerURLs returns the sorted API URLs of the other nodes that accept agents.
func (n *Network) PeerURLs() []string { return urlsForAgents(n.gossip.Peers(), n.PeerIDs()) }

// urlsForAgents returns the sorted URLs of the peers that are not draining. memberIDs excludes this node.
//
// It omits dead members only if a majority is alive. Otherwise, this node may be the one that is cut
// off, and its agents need the other addresses to leave it.
func urlsForAgents(peers []gossip.Peer, memberIDs []string) (urls []string) {
	alive := 1 // this node
	for _, peer := range peers {
		if peer.Alive && slices.Contains(memberIDs, peer.NodeID) {
			alive++
		}
	}
	clusterSize := len(memberIDs) + 1
	inMinority := alive <= clusterSize/2

	for _, peer := range peers {
		// A node that is still undecided about bootstrapping has no cluster for agents to use. Ignore that flag
		// for members, because gossip may still report a new member as undecided.
		usable := peer.Alive && !peer.BootstrapUndecided
		if slices.Contains(memberIDs, peer.NodeID) {
			usable = peer.Alive || inMinority
		}
		if usable && peer.HTTPAddress != "" && !peer.Draining {
			urls = append(urls, peer.HTTPAddress)
		}
	}
	slices.Sort(urls)
	return urls
}

// isOutOfDescriptors reports whether err means that the process or the system has too many open files.
func isOutOfDescriptors(err error) bool {
	return errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE)
}
