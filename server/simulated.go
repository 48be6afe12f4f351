package server

import (
	"cmp"
	"context"
	"net"
	"net/http"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/internal/sockets"
	"github.com/orrery-io/orrery/server/internal/httpserver"
	"github.com/orrery-io/orrery/server/internal/seam"
)

// NewSimulated is like New, but replaces Raft and the listener, and also returns the handler of the
// HTTP API. It exists for package server/simulation and is not part of the supported API.
func NewSimulated(cfg Config, parts seam.Overrides) (*Server, http.Handler, error) {
	cfg.simulationOverrides = parts
	s, err := New(cfg)
	if err != nil {
		return nil, nil, err
	}
	return s, s.httpAPI, nil
}

func (s *Server) network() sockets.Network {
	return cmp.Or(s.cfg.simulationOverrides.Network, sockets.System)
}

// newHTTPListener opens the address of the HTTP API.
func (s *Server) newHTTPListener(ctx context.Context) (net.Listener, error) {
	if l := s.cfg.simulationOverrides.HTTPListener; l != nil {
		return l, nil
	}
	return httpserver.Listen(ctx, s.network(), s.cfg.HTTP, httpserver.Security{RequiresToken: s.secrets.Tokens != nil, UsesTLS: s.secrets.Certificate != nil, AllowPublicPlaintext: s.cfg.Insecure})
}

// newRaftNode creates this server's member of the Raft cluster.
func (s *Server) newRaftNode(cfg cluster.Config) (seam.Node, error) {
	if replace := s.cfg.simulationOverrides.NewNode; replace != nil {
		return replace(cfg), nil
	}
	n, err := cluster.New(cfg)
	if err != nil {
		return nil, err // return a literal nil, because a nil *cluster.Node would become a non-nil seam.Node
	}
	return n, nil
}
