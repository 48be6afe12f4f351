package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/server/internal/datadir"
)

// clusterAdmin implements the cluster administration operations of the HTTP API.
type clusterAdmin struct {
	handover
	*cluster.Node
}

// Join implements httpapi.Cluster. It makes this node look for a cluster at addr.
func (a clusterAdmin) Join(ctx context.Context, addr string) error {
	if a.peerNetwork == nil {
		return httpapi.ErrStandalone
	}
	return a.peerNetwork.Join(ctx, addr)
}

// Remove implements httpapi.Cluster.
func (a clusterAdmin) Remove(ctx context.Context, id string, force bool) error {
	if a.peerNetwork == nil {
		return httpapi.ErrStandalone
	}
	return a.raftNode.Remove(ctx, id, force)
}

// TransferLeadership implements httpapi.Cluster.
func (a clusterAdmin) TransferLeadership(ctx context.Context, to string) (string, error) {
	if a.peerNetwork == nil {
		return "", httpapi.ErrStandalone
	}
	return a.raftNode.TransferLeadership(ctx, to)
}

// Drain implements httpapi.Cluster and membership.Handover.
func (h handover) Drain(ctx context.Context, id string, on bool) error {
	if h.peerNetwork == nil {
		return httpapi.ErrStandalone
	}
	if id == h.dataDir.NodeID() {
		return h.setDraining(ctx, on)
	}
	return h.peerNetwork.DrainPeer(ctx, id, on)
}

// setDraining starts or stops draining. A draining node moves its agents to other nodes, rejects
// new agents, and transfers leadership if it is the leader. The setting does not survive a restart.
func (s *Server) setDraining(ctx context.Context, on bool) error {
	if s.draining.Swap(on) != on {
		s.agentHub.SetDraining(on)
		s.peerNetwork.UpdateGossipMeta()
		s.log.InfoContext(ctx, "draining state changed", obs.Node(s.dataDir.NodeID()), obs.Draining(on))
	}

	if !on {
		return nil
	}
	s.moveAgents(context.WithoutCancel(ctx)) // a client that disconnects must not interrupt calls

	if !s.raftNode.IsLeader() {
		return nil
	}
	if _, err := s.raftNode.TransferLeadership(ctx, ""); err != nil {
		return fmt.Errorf("the node is draining its agents, but could not transfer leadership: %w", err)
	}
	return nil
}

// Backup implements httpapi.Cluster.
func (a clusterAdmin) Backup(ctx context.Context, hash io.Writer) (file *os.File, anomalies int, err error) {
	name := "backup-" + time.Now().UTC().Format("20060102T150405.000000000") + ".db"
	path := a.dataDir.EntryPath(datadir.ScratchDir) + "/" + name
	info, err := a.raftNode.Backup(ctx, path)
	if err != nil {
		return nil, 0, err
	}

	if _, err := backupfile.CompressAndHash(ctx, path, hash, a.backupRecipients); err != nil {
		return nil, 0, errors.Join(err, os.Remove(path))
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, errors.Join(err, os.Remove(path))
	}
	return f, info.Anomalies.Count, nil
}
