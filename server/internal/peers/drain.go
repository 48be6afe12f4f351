package peers

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// drainRPCMethod asks a node to start or stop draining itself.
const drainRPCMethod = "server.drain"

// drainRequest is the body of drainRPCMethod.
type drainRequest struct {
	On bool `json:"on"`
}

// DrainPeer asks another member to start or stop draining.
func (n *Network) DrainPeer(ctx context.Context, id string, on bool) error {
	members, err := n.raftNode.Members(ctx) // ask the leader for the members, because this node's list may be outdated
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(members, func(m api.Member) bool { return m.ID == id }) {
		return job.Errorf(job.NotFound, "node_not_found", "this cluster has no node with ID %q", id).
			WithHint("list the nodes with GET /v1/cluster")
	}
	body, err := json.Marshal(drainRequest{On: on})
	if err != nil {
		return err
	}
	_, err = n.linkMesh.Call(ctx, id, drainRPCMethod, body)
	return err
}

// handleDrain serves DrainPeer on the target node.
func (n *Network) handleDrain(ctx context.Context, _ string, body []byte) ([]byte, error) {
	var r drainRequest
	if err := json.Unmarshal(body, &r); err != nil {
		return nil, job.Errorf(job.Invalid, "malformed_request", "cannot decode the drain request: %s", err)
	}
	return nil, n.cfg.SetDraining(ctx, r.On)
}
