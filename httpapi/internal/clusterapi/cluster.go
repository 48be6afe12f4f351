package clusterapi

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
)

// Handler serves /v1/cluster.
type Handler struct {
	Machine *fsm.Machine
	Node    backend.Node
	Cluster Cluster
	Version string
	Log     *slog.Logger
	// Propose commits a command on behalf of a request.
	Propose func(*rest.Exchange, command.Command) (command.Result, error)
	// BootstrapStatus describes what the node is waiting for before it can form or join a cluster.
	// It may be nil.
	BootstrapStatus func() string
	// TryCatchUp is backend.Backend.TryCatchUp.
	TryCatchUp func(context.Context) bool
	// TempDir holds uploaded backups. If it is empty, the system default is used.
	TempDir string
	// DiskReserveBytes returns the number of bytes that must remain free on disk.
	DiskReserveBytes func() int64

	// A node runs at most one restore and one backup at a time.
	restoreMu, backupMu sync.Mutex
}

// Cluster provides the operations that administer the cluster. An error that is safe to show to
// clients has the type *job.Error.
//
// A standalone node supports backups, snapshots and verification. Operations that need other nodes
// return ErrStandalone.
type Cluster interface {
	// Members returns the leader's view of the cluster's nodes.
	Members(ctx context.Context) ([]api.Member, error)
	// Join contacts the node whose cluster port is at addr, so that the two nodes discover each
	// other.
	Join(ctx context.Context, addr string) error
	// Remove removes a node from the cluster. Normally, enough of the remaining nodes must be
	// reachable to form a quorum. If force is set, Remove skips this check.
	Remove(ctx context.Context, id string, force bool) error
	// TransferLeadership transfers leadership to the node with the given ID, or to any eligible
	// node if the ID is empty. It returns the ID of the new leader.
	TransferLeadership(ctx context.Context, to string) (leader string, err error)
	// Drain starts or stops draining a node. A draining node moves its agents to other nodes and
	// accepts no new agents.
	Drain(ctx context.Context, id string, on bool) error
	// Verify compares the replicated state of all nodes.
	Verify(ctx context.Context) (api.Verification, error)
	// Snapshot takes a snapshot on this node and returns its log index.
	Snapshot(ctx context.Context) (index uint64, err error)
	// Backup returns an open copy of the database, with the file offset at 0. The caller must close
	// and delete the file. Backup also writes the file's content to hash.
	Backup(ctx context.Context, hash io.Writer) (file *os.File, anomalies int, err error)
	// Restore validates the backup file at path, and replaces the state of the whole cluster with
	// the file's contents.
	Restore(ctx context.Context, path string, how cluster.RestoreOptions) (anomalies int, err error)
}

// ErrStandalone rejects membership operations on a node that has no cluster port.
var ErrStandalone = &job.Error{
	Kind:    job.Conflict,
	Code:    "node_standalone",
	Message: "this node is standalone because it was started without --cluster",
	Hint:    "start it with --cluster HOST:PORT and --cluster-key-file FILE to let other nodes join",
}

// Timeouts of cluster operations.
const (
	listMembersTimeout      = 5 * time.Second // must exceed the timeout of the RPC that fetches the member list from the leader
	joinTimeout             = 30 * time.Second
	membershipChangeTimeout = 90 * time.Second // a node may wait first for its steps, and then for its calls
	snapshotTimeout         = 2 * time.Minute
	verifyTimeout           = 10 * time.Minute
)

func newClusterInfo(version string, status cluster.Status) *api.ClusterInfo {
	return &api.ClusterInfo{
		ClusterID:        status.ClusterID,
		Version:          version,
		Node:             status.ID,
		Leader:           status.Leader,
		State:            status.State,
		Term:             status.Term,
		Commit:           status.CommitIndex,
		Applied:          status.AppliedIndex,
		Synced:           status.SyncedIndex,
		Snapshot:         status.SnapshotIndex,
		LogFirst:         status.FirstLogIndex,
		LogLast:          status.LastLogIndex,
		LastContact:      status.LastLeaderContact,
		Installing:       status.SnapshotProgress,
		AwaitingSnapshot: status.AwaitingLostDatabase,
		Servers:          append([]api.Server{}, status.Servers...),
	}
}

// Resource returns the routes and documentation for cluster administration and backups.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Clusterwide: true,
		Tag:         "cluster",
		Doc:         "Manage cluster membership, leadership and backups.",
		Routes:      h.clusterRoutes(),
	}
}

func (h *Handler) clusterRoutes() []rest.Route {
	return append([]rest.Route{
		{
			Pattern:              "GET /v1/cluster",
			OperationID:          "getCluster",
			Permission:           access.View,
			ServedWithoutCluster: true,
			Summary:              "Get cluster status",
			Description:          "Returns this node's view of the cluster. This endpoint works even when there is no leader.",
			Returns:              "The status of this node and the cluster's members.",
			CurlExample:          `$ORRERY/v1/cluster`,
			Handler:              rest.Out(h.getCluster),
		},
		{
			Pattern:              "POST /v1/cluster/join",
			OperationID:          "joinCluster",
			Permission:           access.Admin,
			ServedWithoutCluster: true,
			Summary:              "Join another node",
			Description: "Connects this node to the node at the given address. The two nodes then discover each other's peers. " +
				"A node that has never belonged to a cluster joins the other node's cluster. " +
				"It receives a snapshot of the database and becomes a voter after it has caught up. Existing clusters are never merged.",
			NoRequestID:   true,
			Returns:       "The other node was contacted.",
			ErrorStatuses: []int{http.StatusServiceUnavailable},
			CurlExample:   `$ORRERY/v1/cluster/join --json '{"address":"10.0.0.2:7701"}'`,
			Handler:       rest.InOut(h.joinNodeByAddress),
		},
		{
			Pattern:     "POST /v1/cluster/remove",
			OperationID: "removeMember",
			Permission:  access.Admin,
			Summary:     "Remove a node",
			Description: "The node stops permanently and can rejoin only as a new node. To add it again to a healthy cluster, " +
				"move its data directory aside and start it with --join. Its agents reconnect to other nodes and continue their jobs.",
			NoRequestID:   true,
			Returns:       "The node was removed from the cluster.",
			ErrorStatuses: []int{http.StatusNotFound},
			CurlExample:   `$ORRERY/v1/cluster/remove --json '{"id":"n-k3xq7w2abc"}'`,
			Handler:       rest.InOut(h.removeMember),
		},
		{
			Pattern:       "POST /v1/cluster/transfer",
			OperationID:   "transferLeadership",
			Permission:    access.Admin,
			Summary:       "Transfer leadership",
			NoRequestID:   true,
			BodyOptional:  true,
			Returns:       "Leadership was transferred to another node.",
			ErrorStatuses: []int{http.StatusNotFound},
			CurlExample:   `-X POST $ORRERY/v1/cluster/transfer`,
			Handler:       rest.InOut(h.transferLeadership),
		},
		{
			Pattern:     "POST /v1/cluster/drain",
			OperationID: "drainNode",
			Permission:  access.Admin,
			Summary:     "Drain a node",
			Description: "The node's agents reconnect to other nodes and keep running their jobs. " +
				"The node rejects new agents and fails its readiness check (/readyz) until you end the drain by repeating this request with the enabled field set to false. " +
				"It remains a member and keeps its vote.",
			NoRequestID:   true,
			Returns:       "The node accepted the request.",
			ErrorStatuses: []int{http.StatusNotFound},
			CurlExample:   `$ORRERY/v1/cluster/drain --json '{"id":"n-k3xq7w2abc","enabled":true}'`,
			Handler:       rest.InOut(h.setNodeDraining),
		},
		{
			Pattern:     "POST /v1/cluster/verify",
			OperationID: "verifyCluster",
			Permission:  access.Admin,
			Summary:     "Verify that all nodes have the same data",
			Description: "Every node hashes its data at the same log index, while the cluster keeps running. " +
				"This can take several minutes for a large database. " +
				"A node that differs from a majority of the voters stops and resynchronizes.",
			NoRequestID: true,
			Returns:     "The result of the comparison. The status is 200 even if nodes differ, so check the equal field.",
			CurlExample: `-X POST $ORRERY/v1/cluster/verify`,
			Handler:     rest.Out(h.verifyCluster),
		},
		{
			Pattern:     "POST /v1/cluster/resume",
			OperationID: "resumeCluster",
			Permission:  access.Admin,
			Summary:     "Resume a paused cluster",
			Description: "Ends the pause that a restore with paused=true began, or does nothing if there is none. The response lists the overdue ticks and deadlines. " +
				"Resources that were paused individually stay paused.",
			Params: []rest.Param{
				{
					Name: "dry_run",
					Kind: "boolean",
					Doc:  "List the overdue ticks and deadlines without resuming. Defaults to false.",
				},
				{
					Name: "catch_up",
					Kind: "boolean",
					Doc: "Confirm that ticks from before a rebuild may run. They run a second time if the old cluster outlived its backup. " +
						"Without it, such ticks cause a 409 with the code ticks_may_repeat. Defaults to false.",
				},
				{
					Name: "force",
					Kind: "boolean",
					Doc: "Also start jobs before dispatch_delayed_until. " +
						"A job can then overlap an earlier attempt, unless every agent has stopped or reconnected. Defaults to false.",
				},
			},
			Returns:     "The cluster is running.",
			CurlExample: `-X POST $ORRERY/v1/cluster/resume`,
			Handler:     rest.Out(h.resumeCluster),
		},
		{
			Pattern:     "POST /v1/cluster/snapshot",
			OperationID: "takeSnapshot",
			Permission:  access.Admin,
			Summary:     "Take a snapshot",
			Description: "Syncs this node's database to disk and compacts its Raft log. Nodes do this automatically. " +
				"Use this endpoint to shorten the log before you stop a node for a long time.",
			NoRequestID: true,
			Returns:     "The snapshot was taken.",
			CurlExample: `-X POST $ORRERY/v1/cluster/snapshot`,
			Handler:     rest.Out(h.takeSnapshot),
		},
	}, h.backupRoutes()...)
}

// clusterInfoAndSetIndex returns this node's view of the cluster. It also sets the Orrery-Index
// header to the node's applied index.
func (h *Handler) clusterInfoAndSetIndex(x *rest.Exchange) *api.ClusterInfo {
	ctx, cancel := context.WithTimeout(x.Context(), listMembersTimeout)
	defer cancel()
	members, err := h.Cluster.Members(ctx)

	// Read this node's status only after calling Members. Members contacts the leader and may
	// discover that the leader is down. The status should reflect that discovery.
	info := newClusterInfo(h.Version, h.Node.Status())
	if err != nil {
		info.MembersError = x.ToProblem(x.Context(), err).Detail
	} else {
		info.Members = members
	}

	if info.ClusterID != "" {
		info.Paused = h.Machine.Settings().Paused
		info.DispatchDelayedUntil = h.Machine.Settings().RestoreDelayEnd(h.Machine.Now())
		info.ClusterVersion = h.Machine.SchemaVersion()
		info.Upgrade = upgradeProgress(info.ClusterVersion, info.Members)
	}
	if info.ClusterID == "" && !info.AwaitingSnapshot && h.BootstrapStatus != nil {
		info.WaitingReason = h.BootstrapStatus()
	}

	x.SetIndexHeader(info.Applied)
	return info
}

func (h *Handler) joinNodeByAddress(x *rest.Exchange, body rest.Body[api.JoinRequest]) (*api.ClusterInfo, error) {
	addr := ""
	err := body.Decode(rest.Fields{rest.StringField("address", &addr)})
	if err != nil {
		return nil, err
	}

	host, port, _ := net.SplitHostPort(addr) // both are empty on error
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || host == "" || n == 0 {
		return nil, rest.InvalidField("invalid_value", "/address",
			fmt.Sprintf("must be the address of a node's cluster port, such as 10.0.0.2:7701; got %.100q", addr))
	}

	ctx, cancel := context.WithTimeout(x.Context(), joinTimeout)
	defer cancel()
	x.Audit.AddArgument("address", rest.AuditText(addr))
	if err := h.Cluster.Join(ctx, addr); err != nil {
		return nil, err
	}
	return h.getCluster(x)
}

func errMissingNodeID() error {
	return rest.InvalidField("missing_field", "/id", "is required; use a node ID from GET /v1/cluster")
}

func (h *Handler) removeMember(x *rest.Exchange, body rest.Body[api.RemoveRequest]) (*api.ClusterInfo, error) {
	var req api.RemoveRequest
	err := body.Decode(rest.Fields{rest.NameField("id", &req.ID), rest.BoolField("force", &req.Force)})
	switch {
	case err != nil:
		return nil, err
	case req.ID == "":
		return nil, errMissingNodeID()
	}

	ctx, cancel := context.WithTimeout(x.Context(), membershipChangeTimeout)
	defer cancel()
	x.Audit.AddArgument("node", req.ID)
	x.Audit.AddArgument("force", req.Force)
	if err := h.Cluster.Remove(ctx, req.ID, req.Force); err != nil {
		return nil, err
	}
	return h.getCluster(x)
}

func (h *Handler) transferLeadership(x *rest.Exchange, body rest.Body[api.TransferRequest]) (*api.TransferResult, error) {
	to := ""
	err := body.Decode(rest.Fields{rest.NameField("to", &to)})
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(x.Context(), membershipChangeTimeout)
	defer cancel()
	x.Audit.AddArgument("to", to)
	leader, err := h.Cluster.TransferLeadership(ctx, to)
	if err != nil {
		return nil, err
	}

	applied, _ := h.Machine.AppliedPosition()
	x.SetIndexHeader(applied)
	return &api.TransferResult{Leader: leader}, nil
}

func (h *Handler) setNodeDraining(x *rest.Exchange, body rest.Body[api.DrainRequest]) (*api.ClusterInfo, error) {
	id, enabled := "", true
	err := body.Decode(rest.Fields{rest.NameField("id", &id), rest.BoolField("enabled", &enabled)})
	switch {
	case err != nil:
		return nil, err
	case id == "":
		return nil, errMissingNodeID()
	}

	ctx, cancel := context.WithTimeout(x.Context(), membershipChangeTimeout)
	defer cancel()
	x.Audit.AddArgument("node", id)
	x.Audit.AddArgument("enabled", enabled)
	if err := h.Cluster.Drain(ctx, id, enabled); err != nil {
		return nil, err
	}
	return h.getCluster(x)
}

func (h *Handler) verifyCluster(x *rest.Exchange) (*api.Verification, error) {
	ctx, cancel := context.WithTimeout(x.Context(), verifyTimeout)
	defer cancel()
	x.IsLongRunning = true // exclude this slow request from API latency metrics
	verification, err := h.Cluster.Verify(ctx)
	if err != nil {
		return nil, err
	}
	x.SetIndexHeader(verification.Index)
	return &verification, nil
}

func (h *Handler) takeSnapshot(x *rest.Exchange) (*api.SnapshotResult, error) {
	ctx, cancel := context.WithTimeout(x.Context(), snapshotTimeout)
	defer cancel()
	index, err := h.Cluster.Snapshot(ctx)
	if err != nil {
		return nil, err
	}
	x.SetIndexHeader(index)
	return &api.SnapshotResult{Index: index}, nil
}

func (h *Handler) getCluster(x *rest.Exchange) (*api.ClusterInfo, error) {
	return h.clusterInfoAndSetIndex(x), nil
}
