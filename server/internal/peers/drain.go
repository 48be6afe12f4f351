package peers

import (
	"context"
	"slices"
	"strconv"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// drainRPCMethod asks a node to start or stop draining itself. The body is "true" or "false".
const drainRPCMethod = "server.drain"

// DrainPeer asks another member to start or stop draining.
func (n *Network) DrainPeer(ctx context.Context, id string, draining bool) error {
	members, err := n.raftNode.Members(ctx) // ask the leader for the members, because this node's list may be outdated
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(members, func(m api.Member) bool { return m.ID == id }) {
		return job.Errorf(job.NotFound, "node_not_found", "this cluster has no node with ID %q", id).
			WithHint("list the nodes with %s", job.ActionShowCluster.Action())
	}
	_, err = n.linkMesh.Call(ctx, id, drainRPCMethod, strconv.AppendBool(nil, draining))
	return err
}

// handleDrain serves DrainPeer on the target node.
func (n *Network) handleDrain(ctx context.Context, _ string, body []byte) ([]byte, error) {
	return nil, n.cfg.SetDraining(ctx, string(body) == "true")
}
