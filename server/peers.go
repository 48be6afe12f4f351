package server

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/obs"
)

// peerIDs are the ids of the other servers.
func (s *Server) peerIDs() []string {
	var ids []string
	for _, m := range s.node.Status().Servers {
		if m.ID != s.data.id.Node {
			ids = append(ids, m.ID)
		}
	}
	return ids
}

// agentURLs are the addresses of the API on all nodes that take agents. This node's own
// comes first.
func (s *Server) agentURLs() []string {
	var own, others []string
	if !s.draining.Load() {
		own = append(own, s.url)
	}
	if s.net != nil {
		for _, p := range s.net.gossip.Peers() {
			if p.Alive && p.HTTP != "" && !p.Draining && !p.Fresh {
				others = append(others, p.HTTP)
			}
		}
	}
	slices.Sort(others)
	return append(own, others...)
}

// peerSyncInterval is how often the servers are looked at, beside each change that gossip
// tells of.
const peerSyncInterval = 2 * time.Second

// syncPeers holds links to all other servers, remembers where they are for the next
// start, and tells agents when the nodes have changed.
func (s *Server) syncPeers(ctx context.Context) error {
	changed := make(chan struct{}, 1)
	s.net.gossip.OnChange(func() {
		select {
		case changed <- struct{}{}:
		default:
		}
	})
	tick := time.NewTicker(peerSyncInterval)
	defer tick.Stop()
	var linked, told []string
	warned := false
	for {
		if err := s.net.outdated.Load(); err != nil {
			return *err
		}
		nodes := s.peerIDs()
		for _, id := range nodes {
			if !slices.Contains(linked, id) {
				s.net.mesh.Connect(id)
			}
		}
		for _, id := range linked {
			if !slices.Contains(nodes, id) {
				s.net.mesh.Disconnect(id)
			}
		}
		linked = nodes
		if urls := s.agentURLs(); !slices.Equal(urls, told) {
			told = urls
			s.hub.NodesChanged()
		}
		if len(nodes) > 0 && s.cfg.BootstrapExpect == 1 && !warned {
			warned = true
			s.log.WarnContext(ctx, "replace --bootstrap-expect 1 with --join now that the cluster has other nodes; if this node loses its data while they are unreachable, it starts a second cluster")
		}
		if err := s.savePeers(nodes); isOutOfDescriptors(err) {
			s.log.WarnContext(ctx, "node.json could not be updated; retrying", obs.Err(err))
		} else if err != nil {
			return err
		}
		s.net.gossip.UpdateMeta()
		select {
		case <-ctx.Done():
			s.savePeersOrWarn(ctx)
			return nil
		case <-tick.C:
		case <-changed:
		}
	}
}

// savePeers writes down the cluster and where its servers are.
func (s *Server) savePeers(nodes []string) error {
	if len(nodes) > 0 {
		var addrs []string
		for _, id := range nodes {
			if a := s.addressOf(id); a != "" {
				addrs = append(addrs, a)
			}
		}
		if err := s.data.setPeers(nodes, addrs); err != nil {
			return err
		}
	}
	return s.data.setCluster(s.machine.ClusterID(), s.cfg.Version)
}

// savePeersOrWarn does not wait for the next round of syncPeers. Until node.json names the cluster, a
// node that loses its log and database would look new, and vote again under its old ID.
func (s *Server) savePeersOrWarn(ctx context.Context) {
	if s.net == nil {
		return
	}
	if err := s.savePeers(s.peerIDs()); err != nil {
		s.log.WarnContext(ctx, "node.json could not be updated", obs.Err(err))
	}
}

// awaitReady closes ready once this node has a leader and has caught up with it. It then prunes
// the quarantined databases, unless the node is the only member: after a recovery, the operator may
// still need an earlier copy.
func (s *Server) awaitReady(ctx context.Context) error {
	const pause = 100 * time.Millisecond
	for {
		_, err := s.node.ReadIndex(ctx)
		switch {
		case err == nil:
			s.savePeersOrWarn(ctx)
			s.readyOnce.Do(func() { close(s.ready) })
			if len(s.peerIDs()) > 0 {
				fsm.PruneQuarantine(ctx, s.data.join("db"), s.log)
			}
			<-ctx.Done()
			return nil
		case ctx.Err() != nil:
			return nil //nolint:nilerr // it was cancelled
		case !errors.Is(err, job.ErrNotLeader):
			s.log.DebugContext(ctx, "not ready yet", obs.Err(err))
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}
