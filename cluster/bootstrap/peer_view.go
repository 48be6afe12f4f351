package bootstrap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/cluster/gossip"
)

// peerView is what a node that founds sees of the others.
type peerView struct {
	existingClusterIDs     []string // that live nodes belong to
	newNodes               []Server // this node and the new ones that expect the same number, by id
	initialVoters          []Server // the lowest of them; none while there are too few
	expectMismatchMessages []string // new nodes that were told something else, as words
}

func newPeerView(cfg Config, peers []gossip.Peer) peerView {
	v := peerView{newNodes: []Server{{ID: cfg.NodeID, Address: cfg.Address}}}
	for _, p := range peers {
		switch {
		case !p.Alive:
		case !p.BootstrapUndecided && p.ClusterID != "":
			if !slices.Contains(v.existingClusterIDs, p.ClusterID) {
				v.existingClusterIDs = append(v.existingClusterIDs, p.ClusterID)
			}
		case !p.BootstrapUndecided:
		case p.BootstrapExpect == cfg.ExpectedNodes:
			v.newNodes = append(v.newNodes, Server{ID: p.NodeID, Address: p.Address})
		case p.BootstrapExpect > 0 && cfg.ExpectedNodes > 0:
			v.expectMismatchMessages = append(v.expectMismatchMessages, fmt.Sprintf("%s at %s was started with --bootstrap-expect %d", p.NodeID, p.Address, p.BootstrapExpect))
		}
	}
	slices.SortFunc(v.newNodes, func(a, b Server) int { return strings.Compare(a.ID, b.ID) })
	if cfg.ExpectedNodes > 0 && len(v.newNodes) >= cfg.ExpectedNodes {
		v.initialVoters = v.newNodes[:cfg.ExpectedNodes]
	}
	return v
}

// waitReason says why this node cannot propose yet, "" when it should.
func (v peerView) waitReason(cfg Config) string {
	switch {
	case cfg.ExpectedNodes == 0:
		return "no member of a cluster answers yet at the addresses of --join; to begin a new cluster, start every one of its nodes with --bootstrap-expect N"
	case v.initialVoters == nil:
		text := fmt.Sprintf("waiting for %d nodes to begin the cluster, %d seen: %s; start the others with --bootstrap-expect %d --join %s",
			cfg.ExpectedNodes, len(v.newNodes), v.describeNewNodes(cfg.NodeID), cfg.ExpectedNodes, cfg.Address)
		if len(v.expectMismatchMessages) > 0 {
			text += fmt.Sprintf("; %s, and this node with %d: start all of them with the same number", strings.Join(v.expectMismatchMessages, ", "), cfg.ExpectedNodes)
		}
		return text
	case v.initialVoters[0].ID != cfg.NodeID:
		return fmt.Sprintf("%d nodes are there to begin the cluster; waiting for %s at %s to propose it", cfg.ExpectedNodes, v.initialVoters[0].ID, v.initialVoters[0].Address)
	}
	return ""
}

// describeNewNodes lists the new nodes for people.
func (v peerView) describeNewNodes(self string) string {
	names := make([]string, len(v.newNodes))
	for i, s := range v.newNodes {
		names[i] = s.ID + " at " + s.Address
		if s.ID == self {
			names[i] = s.ID + " (this one)"
		}
	}
	return strings.Join(names, ", ")
}
