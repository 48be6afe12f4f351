package server

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/agentconn/relay"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/cluster/backup"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/backupfile"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/auth/sso"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/logqueue"
	"github.com/orrery-io/orrery/internal/telemetry/buildinfo"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/telemetry/otlp"
	"github.com/orrery-io/orrery/internal/telemetry/tracing"
	"github.com/orrery-io/orrery/internal/wallclock"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/health"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/orrery-io/orrery/scheduler/retention"
	"github.com/orrery-io/orrery/scheduler/runs"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/internal/fdbudget"
	"github.com/orrery-io/orrery/server/internal/httpserver"
	"github.com/orrery-io/orrery/server/internal/localbackup"
	"github.com/orrery-io/orrery/server/internal/notify"
	"github.com/orrery-io/orrery/server/internal/peers"
	"github.com/orrery-io/orrery/server/internal/reload"
	"github.com/orrery-io/orrery/server/internal/secrets"
)

// Server is one node of a cluster, or a standalone node.
type Server struct {
	cfg           Config
	log           *slog.Logger
	logQueue      *logqueue.Queue
	dataDir       *datadir.Dir
	newClusterErr error // why the node must not form a new cluster, or nil if it may

	httpListener    net.Listener
	trustedProxies  httpserver.TrustedProxies
	secrets         *secrets.Secrets
	notifySender    *notify.Sender
	ssoProvider     *sso.Provider // nil unless Config.OIDC is set
	profileListener net.Listener  // nil unless Config.PprofAddr is set

	clock        wallclock.Clock
	stateMachine *fsm.Machine
	admitter     *admission.Admitter
	// workflowDefinitionCache caches parsed workflows for the API and the runs service.
	workflowDefinitionCache *runs.DefinitionCache
	peerNetwork             *peers.Network // nil on a standalone node
	raftNode                *cluster.Node
	scheduler               *scheduler.Scheduler
	retention               *retention.Service
	runs                    *runs.Service
	leaderServiceList       []leader.Service
	agentHub                *agentconn.Hub
	agentRelay              *relay.Relay

	backupRecipients backupfile.Recipients
	localBackups     *localbackup.Service
	shipper          *backup.Shipper

	healthChecker *health.Checker
	httpAPI       *httpapi.API
	advertisedURL string

	cachedLeaderURL atomic.Pointer[string]

	memoryBudget    *memory.Budget
	diskBudget      *disk.Budget
	socketLimits    fdbudget.Limits
	metricsRegistry *prometheus.Registry
	spanPipeline    *otlp.Pipeline  // nil if tracing is off
	tracer          *tracing.Tracer // nil if tracing is off

	draining       atomic.Bool
	stopping       atomic.Bool // set when shutdown starts
	ready          chan struct{}
	configReloader *reload.Registry
	readyOnce      sync.Once
	closeOnce      sync.Once
}

// New validates cfg, opens the data directory and the listeners, and builds the node. It starts
// nothing. If you never call Run on the Server, you must call Close.
//
// The errors from New are written for the operator. If cfg itself is invalid, the error matches
// ErrConfig.
func New(cfg Config) (_ *Server, err error) {
	cfg.HTTP = cmp.Or(cfg.HTTP, "127.0.0.1:7700")
	cfg.Version = cmp.Or(cfg.Version, buildinfo.Version())
	cfg.Log = obs.OrDiscard(cfg.Log)

	s := &Server{
		cfg:             cfg,
		memoryBudget:    memory.New(cfg.Memory),
		ready:           make(chan struct{}),
		metricsRegistry: prometheus.NewRegistry(),
	}
	s.clock.Local.Offset = cfg.simulationOverrides.ClockOffset
	s.clock.StoppedAt = cfg.ReadOnlyAt
	s.installLogQueue()
	s.configReloader = reload.NewRegistry(s.log)

	defer func() {
		if err != nil {
			s.Close()
		}
	}()

	// The order matters, because a step uses the components that the earlier ones have created.
	steps := []func(context.Context) error{
		s.computeSocketLimits,
		s.loadSecrets,
		s.configureSSO,
		s.openHTTPListeners,
		s.openDataDir,
		s.openDiskBudget,
		s.openStateMachine,
		s.openTracing,
		s.openClusterComponents,
		s.openAgentHub,
		s.openBackups,
		s.openHealthChecker,
	}
	for _, step := range steps {
		if err := step(context.Background()); err != nil {
			return nil, err
		}
	}

	s.httpAPI = s.newAPI()
	s.memoryBudget.RegisterMetrics(s.metricsRegistry)
	return s, nil
}

// isStandalone reports whether the node runs without a cluster port.
func (s *Server) isStandalone() bool { return s.cfg.Cluster == "" }

// Addr returns the address that the HTTP API listens on, with the actual port.
func (s *Server) Addr() string { return s.httpListener.Addr().String() }

// URL returns the URL of this node's API as seen from this machine.
func (s *Server) URL() string {
	if s.secrets.Certificate != nil {
		return "https://" + s.Addr()
	}
	return "http://" + s.Addr()
}

// ID returns the ID of this node.
func (s *Server) ID() string { return s.dataDir.NodeID() }

// ClusterAddr returns the address at which other nodes reach this one, or "" on a standalone node.
func (s *Server) ClusterAddr() string {
	if s.peerNetwork == nil {
		return ""
	}
	return s.peerNetwork.Addr()
}

// Ready returns a channel that is closed once the node has a leader and has caught up with the
// leader. The leader may be this node.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Reload reads the token file, the TLS certificate and the cluster key again, and logs the outcome
// for each file. If a file cannot be read, its previous value stays in effect. Reload is safe for
// concurrent use.
func (s *Server) Reload(ctx context.Context) { s.configReloader.Reload(ctx) }

// Close releases the resources that New opened and flushes the log. Run calls it before returning.
func (s *Server) Close() {
	s.closeOnce.Do(func() {
		defer s.logQueue.Flush()
		defer s.spanPipeline.Close()

		if s.httpListener != nil {
			_ = s.httpListener.Close()
		}
		if s.profileListener != nil {
			_ = s.profileListener.Close()
		}
		if s.raftNode != nil {
			s.raftNode.Close()
		}
		if s.peerNetwork != nil {
			s.peerNetwork.Close()
		}
		if s.stateMachine != nil {
			if err := s.stateMachine.Close(); err != nil {
				s.log.Error("close database", obs.Err(err))
			}
		}
		if s.dataDir != nil {
			_ = s.dataDir.Close()
		}
	})
}
