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

// Get returns the status of the cluster as seen by the responding node. It works even when the
// cluster has no leader.
func (s *ClusterService) Get(ctx context.Context) (*api.ClusterInfo, error) {
	return fetch[api.ClusterInfo](ctx, s.client, get("/v1/cluster", nil))
}

// Members returns the members of the cluster as seen by the leader. If there is no leader, it
// returns the members as seen by the responding node, and each member's Stale field is true.
func (s *ClusterService) Members(ctx context.Context) ([]api.Member, error) {
	info, err := s.Get(ctx)
	if err != nil {
		return nil, err
	}
	if info.MembersError != "" {
		return nil, &Error{
			Status: http.StatusServiceUnavailable,
			Code:   job.ErrNotLeader.Code,
			Detail: info.MembersError,
			Hint:   "try again in a second",
		}
	}
	return info.Members, nil
}

// Join adds a new node to a cluster. The address is the cluster address of another node, where that
// node listens for traffic from its peers.
//
// Join works in both directions. You can send the request to a cluster member and pass the new
// node's address, or send it to the new node and pass a member's address. The new node must never
// have been in a cluster.
func (s *ClusterService) Join(ctx context.Context, address string) (*api.ClusterInfo, error) {
	return fetch[api.ClusterInfo](ctx, s.client, membershipChange("join", api.JoinRequest{Address: address}))
}

// RemoveMember permanently removes a node from the cluster. The request is rejected if too few of
// the remaining nodes are reachable to form a quorum. If force is true, the removal is attempted
// anyway, and it takes effect once enough nodes are reachable.
func (s *ClusterService) RemoveMember(ctx context.Context, id string, force bool) (*api.ClusterInfo, error) {
	r := membershipChange("remove", api.RemoveRequest{ID: id, Force: force})
	r.idempotent = false
	return fetch[api.ClusterInfo](ctx, s.client, r)
}

// DrainNode starts draining a node if "on" is true, and stops draining it otherwise. A draining
// node moves its agents to other nodes and accepts no new agents.
func (s *ClusterService) DrainNode(ctx context.Context, id string, on bool) (*api.ClusterInfo, error) {
	return fetch[api.ClusterInfo](ctx, s.client, membershipChange("drain", api.DrainRequest{ID: id, Enabled: &on}))
}

func membershipChange(verb string, body any) request {
	return post("/v1/cluster/"+verb, body).waiting(membershipChangeTimeout).keptAlive()
}

// TransferLeadership transfers leadership to the node with the given ID and returns the new
// leader's ID. If the given ID is empty, the cluster chooses the node.
func (s *ClusterService) TransferLeadership(ctx context.Context, to string) (leader string, err error) {
	r := membershipChange("transfer", nil)
	r.idempotent = false
	if to != "" {
		r.body = api.TransferRequest{To: to}
	}

	var result api.TransferResult
	err = s.client.do(ctx, r, &result)
	return result.Leader, err
}

// Verify checks that all nodes store the same data. The error is nil even if the data differs, so
// check the result's Equal field.
func (s *ClusterService) Verify(ctx context.Context) (*api.Verification, error) {
	r := post("/v1/cluster/verify", nil).waiting(verifyTimeout).keptAlive()
	return fetch[api.Verification](ctx, s.client, r)
}

// ResumeOptions are the options of [ClusterService.Resume].
type ResumeOptions struct {
	// DryRun leaves the cluster paused.
	DryRun bool
	// CatchUp confirms that ticks from before a rebuild may run. They run a second time if the old cluster
	// outlived its backup. Without it, such ticks cause an error with the code "ticks_may_repeat".
	CatchUp bool
	// Force also starts jobs before [api.ClusterInfo.DispatchDelayedUntil]. A job can then overlap an attempt
	// from before the restore or recovery, unless every agent has stopped or reconnected.
	Force bool
}

// Resume ends the pause that [ClusterService.Restore] began, or does nothing if there is none.
// [api.ClusterInfo.Overdue] lists the ticks and deadlines since the backup. Resources that were paused
// individually stay paused.
func (s *ClusterService) Resume(ctx context.Context, opts ResumeOptions) (*api.ClusterInfo, error) {
	r := post("/v1/cluster/resume", nil).with(params{"dry_run": opts.DryRun, "catch_up": opts.CatchUp, "force": opts.Force})
	return fetch[api.ClusterInfo](ctx, s.client, r)
}

// Snapshot makes the responding node sync its database and truncate its Raft log. It returns the
// last log index that the snapshot covers.
func (s *ClusterService) Snapshot(ctx context.Context) (index uint64, err error) {
	var result api.SnapshotResult
	r := post("/v1/cluster/snapshot", nil).waiting(snapshotTimeout).keptAlive()
	err = s.client.do(ctx, r, &result)
	return result.Index, err
}
