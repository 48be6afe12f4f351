package client

import (
	"context"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// These timeouts are added to Config.Timeout for slow cluster operations.
const (
	membershipChangeTimeout = 80 * time.Second
	snapshotTimeout         = 2 * time.Minute
	verifyTimeout           = 10 * time.Minute
)

// Cluster returns the status of the cluster as seen by the responding node. It works even when the
// cluster has no leader.
func (c *Client) Cluster(ctx context.Context) (*api.ClusterInfo, error) {
	return fetch[api.ClusterInfo](ctx, c, get("/v1/cluster", nil))
}

// Members returns the members of the cluster as seen by the leader. If there is no leader, it
// returns the members as seen by the responding node, and each member's Stale field is true.
func (c *Client) Members(ctx context.Context) ([]api.Member, error) {
	cl, err := c.Cluster(ctx)
	if err != nil {
		return nil, err
	}
	if cl.MembersError != "" {
		return nil, &Error{
			Status: http.StatusServiceUnavailable, Code: job.ErrNotLeader.Code,
			Detail: cl.MembersError, Hint: "try again in a second",
		}
	}
	return cl.Members, nil
}

// Join adds a new node to a cluster. The address is the cluster address of another node, where that
// node listens for traffic from its peers.
//
// Join works in both directions. You can send the request to a cluster member and pass the new
// node's address, or send it to the new node and pass a member's address. The new node must never
// have been in a cluster.
func (c *Client) Join(ctx context.Context, address string) (*api.ClusterInfo, error) {
	return c.changeMembership(ctx, "join", api.JoinRequest{Address: address}, true)
}

// RemoveMember permanently removes a node from the cluster. The request is rejected if too few of
// the remaining nodes are reachable to form a quorum. If force is true, the removal is attempted
// anyway, and it takes effect once enough nodes are reachable.
func (c *Client) RemoveMember(ctx context.Context, id string, force bool) (*api.ClusterInfo, error) {
	return c.changeMembership(ctx, "remove", api.RemoveRequest{ID: id, Force: force}, false)
}

// DrainNode starts draining a node if "on" is true, and stops draining it otherwise. A draining
// node moves its agents to other nodes and accepts no new agents.
func (c *Client) DrainNode(ctx context.Context, id string, on bool) (*api.ClusterInfo, error) {
	return c.changeMembership(ctx, "drain", api.DrainRequest{ID: id, Enabled: &on}, true)
}

func (c *Client) changeMembership(ctx context.Context, verb string, body any, repeat bool) (*api.ClusterInfo, error) {
	r := request{method: http.MethodPost, path: "/v1/cluster/" + verb, body: body, longPollWait: membershipChangeTimeout, idempotent: repeat}.keptAlive()
	return fetch[api.ClusterInfo](ctx, c, r)
}

// TransferLeadership transfers leadership to the node with the given ID and returns the new
// leader's ID. If the given ID is empty, the cluster chooses the node.
func (c *Client) TransferLeadership(ctx context.Context, to string) (leader string, err error) {
	var result api.TransferResult
	r := request{method: http.MethodPost, path: "/v1/cluster/transfer", longPollWait: membershipChangeTimeout}.keptAlive()
	if to != "" {
		r.body = api.TransferRequest{To: to}
	}
	err = c.do(ctx, r, &result)
	return result.Leader, err
}

// Verify checks that all nodes store the same data. The error is nil even if the data differs, so
// check the result's Equal field.
func (c *Client) Verify(ctx context.Context) (*api.Verification, error) {
	r := post("/v1/cluster/verify", nil).waiting(verifyTimeout).keptAlive()
	return fetch[api.Verification](ctx, c, r)
}

// ResumeCluster ends the pause that [RestoreOptions.Paused] began, or does nothing if there is none.
// Schedules skip the ticks since the backup. Resources that were paused individually stay paused.
func (c *Client) ResumeCluster(ctx context.Context) (*api.ClusterInfo, error) {
	return fetch[api.ClusterInfo](ctx, c, post("/v1/cluster/resume", nil))
}

// ForceResumeCluster is like [Client.ResumeCluster], but also starts jobs before
// [api.ClusterInfo.DispatchHeldUntil]. A job can then overlap an attempt from before the restore or
// recovery, unless every agent has stopped or reconnected.
func (c *Client) ForceResumeCluster(ctx context.Context) (*api.ClusterInfo, error) {
	r := post("/v1/cluster/resume", nil)
	r.query = params{"force": true}.encode()
	return fetch[api.ClusterInfo](ctx, c, r)
}

// Snapshot makes the responding node sync its database and truncate its Raft log. It returns the
// last log index that the snapshot covers.
func (c *Client) Snapshot(ctx context.Context) (index uint64, err error) {
	var result api.SnapshotResult
	r := post("/v1/cluster/snapshot", nil).waiting(snapshotTimeout).keptAlive()
	err = c.do(ctx, r, &result)
	return result.Index, err
}
