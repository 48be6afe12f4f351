package cluster

import (
	"context"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const progressLogInterval = 5 * time.Second

// inboundSnapshot returns the progress of the snapshot that this node is receiving, or nil.
func (n *Node) inboundSnapshot() *api.SnapshotProgress {
	if n.cfg.SnapshotProgress == nil {
		return nil
	}

	got, size := n.cfg.SnapshotProgress()
	switch {
	case size == 0:
		return nil
	case got < size:
		return &api.SnapshotProgress{Phase: api.SnapshotReceiving, Bytes: got, Size: size}
	default:
		return &api.SnapshotProgress{Phase: api.SnapshotVerifying, Bytes: got, Size: size}
	}
}

// PreparingSnapshotFor implements membership.Node.
func (a membershipAdapter) PreparingSnapshotFor(report *membership.StatusReport) *api.SnapshotProgress {
	copied, size := a.snapshotStore.CopyProgress()
	if size == 0 {
		return nil
	}
	if first, err := a.firstSendableIndex(); err != nil || !needsSnapshot(report, first) {
		return nil
	}
	return &api.SnapshotProgress{Phase: api.SnapshotPreparing, Bytes: copied, Size: size}
}

// awaitedSnapshot is like inboundSnapshot, but a node without a database also fetches the progress
// of the leader's copy.
func (n *Node) awaitedSnapshot(ctx context.Context) *api.SnapshotProgress {
	leader := n.Leader()
	if p := n.inboundSnapshot(); p != nil || leader == "" || n.cfg.Machine.ClusterID() != "" {
		return p
	}

	// An error only skips one log message.
	members, _ := peers.CallJSONWithin[[]api.Member](ctx, membership.PollTimeout, n.cfg.Peers, leader, membership.MethodMembers, nil)
	for _, m := range members {
		if m.ID == n.cfg.ID {
			return m.Installing
		}
	}
	return nil
}

// logSnapshotProgress logs the transfers to and from this node until ctx is done.
func (n *Node) logSnapshotProgress(ctx context.Context) {
	for ctxutil.Tick(ctx, progressLogInterval) {
		if p := n.awaitedSnapshot(ctx); p != nil {
			n.log.LogAttrs(ctx, slog.LevelInfo, "getting a snapshot from the leader", progressAttrs(p)...)
		}
		for _, f := range n.membership.Followers() {
			if p := f.LastReport.SnapshotProgress; p != nil && f.Alive {
				n.log.LogAttrs(ctx, slog.LevelInfo, "a node is getting a snapshot", append(progressAttrs(p), obs.PeerNode(f.ID))...)
			}
		}
	}
}

func progressAttrs(p *api.SnapshotProgress) []slog.Attr {
	return []slog.Attr{slog.String("phase", string(p.Phase)), slog.Int64("bytes", p.Bytes), slog.Int64("total", p.Size)}
}
