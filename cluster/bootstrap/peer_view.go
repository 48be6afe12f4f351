package bootstrap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/cluster/gossip"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

// peerView summarizes the gossip state for a node that is bootstrapping.
type peerView struct {
	existingClusterIDs     []string       // clusters that live nodes belong to
	newNodes               []InitialVoter // this node and the other new nodes with the same ExpectedNodes, sorted by ID
	initialVoters          []InitialVoter // the first n entries of newNodes, where n is ExpectedNodes; nil if newNodes has fewer
	expectMismatchMessages []string       // one message for each new node with a different ExpectedNodes
}

func newPeerView(cfg Config, peers []gossip.Peer) peerView {
	view := peerView{newNodes: []InitialVoter{{ID: cfg.NodeID, Address: cfg.Address}}}
	for _, peer := range peers {
		switch {
		case !peer.Alive:
		case !peer.BootstrapUndecided && peer.ClusterID != "":
			view.existingClusterIDs = sliceutil.AppendMissing(view.existingClusterIDs, peer.ClusterID)
		case !peer.BootstrapUndecided: // not running the protocol, and not in a cluster yet
		case peer.BootstrapExpect == cfg.ExpectedNodes:
			view.newNodes = append(view.newNodes, InitialVoter{ID: peer.NodeID, Address: peer.Address})
		case peer.BootstrapExpect > 0 && cfg.ExpectedNodes > 0:
			view.expectMismatchMessages = append(view.expectMismatchMessages,
				fmt.Sprintf("%s at %s was started with --bootstrap-expect %d", peer.NodeID, peer.Address, peer.BootstrapExpect))
		}
	}

	slices.SortFunc(view.newNodes, func(a, b InitialVoter) int { return strings.Compare(a.ID, b.ID) })
	if cfg.ExpectedNodes > 0 && len(view.newNodes) >= cfg.ExpectedNodes {
		view.initialVoters = view.newNodes[:cfg.ExpectedNodes]
	}
	return view
}

// waitReason returns the reason why this node cannot propose yet, or "" if it should propose.
func (v peerView) waitReason(cfg Config) string {
	switch {
	case cfg.ExpectedNodes == 0:
		return "no cluster member has responded yet at the --join addresses; " +
			"to create a new cluster, start each of its nodes with --bootstrap-expect N"
	case v.initialVoters == nil:
		text := fmt.Sprintf("waiting for %d nodes to form the cluster, found %d: %s; start the others with --bootstrap-expect %d --join %s",
			cfg.ExpectedNodes, len(v.newNodes), v.describeNewNodes(cfg.NodeID), cfg.ExpectedNodes, cfg.Address)
		if len(v.expectMismatchMessages) > 0 {
			text += fmt.Sprintf("; %s, but this node was started with %d: start all of them with the same number",
				strings.Join(v.expectMismatchMessages, ", "), cfg.ExpectedNodes)
		}
		return text
	case v.initialVoters[0].ID != cfg.NodeID:
		proposer := v.initialVoters[0]
		return fmt.Sprintf("found the %d nodes needed to form the cluster; waiting for %s at %s to propose it",
			cfg.ExpectedNodes, proposer.ID, proposer.Address)
	}
	return ""
}

// describeNewNodes formats the new nodes for a message.
func (v peerView) describeNewNodes(self string) string {
	names := make([]string, len(v.newNodes))
	for i, s := range v.newNodes {
		names[i] = s.ID + " at " + s.Address
		if s.ID == self {
			names[i] = s.ID + " (this node)"
		}
	}
	return strings.Join(names, ", ")
}
