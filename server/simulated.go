package server

import (
	"cmp"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/internal/sys/sockets"
	"github.com/orrery-io/orrery/server/internal/seam"
)

// NewSimulated is like New, but replaces parts of the node, such as its network, and returns its
// components. It exists for the tests under server/ and is not part of the supported API.
func NewSimulated(cfg Config, parts seam.Overrides) (*Server, seam.Components, error) {
	cfg.simulationOverrides = parts
	s, err := New(cfg)
	if err != nil {
		return nil, seam.Components{}, err
	}
	s.leaderServiceList = append(s.leaderServiceList, parts.ExtraLeaderServices...)
	return s, seam.Components{
		Machine:       s.stateMachine,
		RaftNode:      s.raftNode,
		API:           s.httpAPI,
		Metrics:       s.metricsRegistry,
		Backups:       s.localBackups,
		Secrets:       s.secrets,
		Logger:        s.log,
		AdvertisedURL: s.advertisedURL,
	}, nil
}

func (s *Server) network() sockets.Network {
	return cmp.Or(s.cfg.simulationOverrides.Network, sockets.System)
}

// newRaftNode creates this server's member of the Raft cluster.
func (s *Server) newRaftNode(cfg cluster.Config) (*cluster.Node, error) {
	if newNode := s.cfg.simulationOverrides.NewNode; newNode != nil {
		return newNode(cfg)
	}
	return cluster.New(cfg)
}

// These sizes in bytes replace the defaults if they are not zero. Only a binary built with the chaos
// tag sets them.
var chaosSnapshotThreshold, chaosMaxRetainedLog int64
