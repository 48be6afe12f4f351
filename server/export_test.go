package server

import (
	"log/slog"

	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/server/internal/localbackup"
	"github.com/prometheus/client_golang/prometheus"
)

// These methods give the tests in package server_test access to a node's components.

func (s *Server) Machine() *fsm.Machine         { return s.stateMachine }
func (s *Server) RaftNode() *cluster.Node       { return s.raftNode }
func (s *Server) API() *httpapi.API             { return s.httpAPI }
func (s *Server) Metrics() *prometheus.Registry { return s.metricsRegistry }
func (s *Server) Backups() *localbackup.Service { return s.localBackups }
func (s *Server) Logger() *slog.Logger          { return s.log }
func (s *Server) ClusterCA() []byte             { return s.secrets.ClusterCAs()[0] }
func (s *Server) AdvertisedURL() string         { return s.advertisedURL }

// RaceEnabled reports whether the tests run with the race detector.
const RaceEnabled = raceEnabled
