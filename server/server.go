package server

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"regexp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/agentconn/relay"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/logqueue"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/leader"
	"github.com/orrery-io/orrery/scheduler/runs"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/internal/fdbudget"
	"github.com/orrery-io/orrery/server/internal/httpserver"
	"github.com/orrery-io/orrery/server/internal/localbackup"
	"github.com/orrery-io/orrery/server/internal/peers"
	"github.com/orrery-io/orrery/server/internal/reload"
	"github.com/orrery-io/orrery/server/internal/seam"
	"github.com/orrery-io/orrery/server/internal/secrets"
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// Server is one node.
type Server struct {
	cfg             Config
	log             *slog.Logger
	logQueue        *logqueue.Queue
	data            *datadir.Dir
	listener        net.Listener
	secrets         *secrets.Secrets
	profileListener net.Listener // nil without profiles
	machine         *fsm.Machine
	admitter        *admission.Admitter
	// definitions caches parsed workflows for the API and the runs service.
	definitions *runs.Definitions
	net         *peers.Network // nil on a node alone
	node        seam.Node
	sched       *scheduler.Scheduler
	services    []leader.Service
	hub         *agentconn.Hub
	relay       *relay.Relay
	backups     *localbackup.Service
	api         *httpapi.API
	url         string // of the API, as others reach it
	memory      *memory.Budget
	apiMemory   httpapi.MemoryBudget
	disk        *disk.Budget
	sockets     fdbudget.Limits
	metrics     *prometheus.Registry
	draining    atomic.Bool
	stopping    atomic.Bool // set when shutdown starts
	ready       chan struct{}
	reloader    *reload.Registry
	readyOnce   sync.Once
	closeOnce   sync.Once
}

// New checks cfg, opens the data folder and the address, and builds the node. It
// starts nothing; a Server that is never run must be closed. Its errors are
// sentences for the person who starts the node, and ErrConfig when cfg itself is wrong.
func New(cfg Config) (_ *Server, err error) {
	cfg.HTTP = cmp.Or(cfg.HTTP, "127.0.0.1:7700")
	cfg.Version = cmp.Or(cfg.Version, "devel")
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	s := &Server{cfg: cfg, memory: memory.New(cfg.Memory), ready: make(chan struct{}), metrics: prometheus.NewRegistry()}
	s.apiMemory = requestMemory(s.memory)
	s.installLogQueue()
	s.reloader = reload.NewRegistry(s.log)
	defer func() {
		if err != nil {
			s.Close()
		}
	}()
	ctx := context.Background()
	for _, open := range []func(context.Context) error{s.limitSockets, s.loadSecrets, s.openHTTP, s.openData, s.openDisk, s.openMachine, s.openNode, s.openAgentHub, s.openBackups} {
		if err = open(ctx); err != nil {
			return nil, err
		}
	}
	s.api = s.newAPI()
	s.memory.Register(s.metrics)
	return s, nil
}

// standalone reports whether the node is meant to have no others.
func (s *Server) standalone() bool { return s.cfg.Cluster == "" }

func (s *Server) limitSockets(ctx context.Context) (err error) {
	s.sockets, err = fdbudget.Compute(ctx, s.memory, s.cfg.MaxConnections, s.log)
	return err
}

func (s *Server) loadSecrets(ctx context.Context) (err error) {
	s.secrets, err = secrets.Load(ctx, secrets.Config{
		Token: s.cfg.Token, TokenFile: s.cfg.TokenFile, TLSCert: s.cfg.TLSCert, TLSKey: s.cfg.TLSKey,
		Reloader: s.reloader, Log: s.log, Registerer: s.metrics,
	})
	return err
}

// openHTTP listens for clients and agents.
func (s *Server) openHTTP(ctx context.Context) (err error) {
	if s.listener, err = s.newListener(ctx); err != nil {
		return err
	}
	if s.cfg.Profile != "" {
		if s.profileListener, err = httpserver.ListenProfile(ctx, s.cfg.Profile); err != nil {
			return err
		}
	}
	s.listener = httpserver.LimitConnections(s.listener, connectionLimits(s.memory, s.sockets), s.metrics)
	return nil
}

// openData locks the data directory.
func (s *Server) openData(ctx context.Context) (err error) {
	if s.data, err = datadir.Open(s.cfg.Data, s.cfg.Version); err == nil && s.data.IsNew() {
		s.log.InfoContext(ctx, "the data directory is empty, so this is a new node; if it should have data, stop the node and check that its volume is mounted", obs.Path(s.data.Path()))
	}
	return err
}

// openMachine opens the state machine.
func (s *Server) openMachine(ctx context.Context) (err error) {
	// What the heap has in use includes the headroom of the collector; this does not.
	live := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile("^/gc/heap/live:bytes$")}
	s.metrics.MustRegister(collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(live)), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	conf := fsmMemory(s.memory, fsm.Config{Dir: s.data.Join(datadir.DatabaseDir), Pins: s.data.Pins(), OnDamage: s.onDatabaseDamage, DiskReserve: s.disk.Reserve, Log: s.log, Registerer: s.metrics})
	conf.DirtyBytes = int(s.capToDiskReserve(int64(conf.DirtyBytes)))
	if s.machine, err = cluster.OpenMachine(ctx, conf, s.data.Join(datadir.RaftDir), s.data.NodeID(), s.standalone()); err != nil {
		return err
	}
	if err = s.data.SetClusterID(s.machine.ClusterID()); err != nil {
		return err
	}
	return s.data.ResetScratch()
}

// openNode makes this node's part in the cluster, and what it does when it leads.
func (s *Server) openNode(context.Context) (err error) {
	if !s.standalone() {
		if err = s.openNetwork(); err != nil {
			return err
		}
	}
	if s.url, err = httpserver.AdvertisedURL(s.cfg.HTTPAdvertise, s.Addr(), s.ClusterAddr(), s.secrets.Certificate != nil); err != nil {
		return err
	}
	s.relay = s.newRelay()
	s.sched = scheduler.New(schedulerMemory(s.memory, scheduler.Config{
		GroupBytes:   s.cfg.parts.GroupBytes,
		Machine:      s.machine,
		Propose:      s.propose,
		Confirm:      s.confirmLead,
		Send:         s.relay.Deliver,
		DiskCritical: s.diskCritical(),
		OnRepair:     s.cfg.OnRepair,
		MetricNames:  s.cfg.MetricNames,
		Log:          s.log,
		Registerer:   s.metrics,
	}))
	s.openCaches()
	workflows, err := s.newRunService()
	if err != nil {
		return err
	}
	s.services = s.leaderServices(workflows)
	conf := clusterMemory(s.memory, s.clusterConfig(s.prepareEntryFunc(workflows)))
	conf.DiskReserve, conf.DiskAllowance = s.disk.Reserve, s.disk.Allowance
	if s.cfg.DiskReserve >= 0 { // a disabled budget measures too rarely
		conf.DiskFree = s.disk.Free
	}
	conf.DiskLevel, conf.SnapshotThreshold = s.disk.Level, s.snapshotThreshold(conf.SnapshotThreshold)
	if s.node, err = s.newNode(conf); err != nil {
		return err
	}
	if s.net != nil {
		s.net.Attach(s.node)
	}
	s.node.OnLeaderChange(s.relay.LeaderChanged)
	return nil
}

func (s *Server) clusterConfig(prepare func([]command.Item) func([]command.Result, error)) cluster.Config {
	conf := cluster.Config{
		ID:                    s.data.NodeID(),
		Dir:                   s.data.Join(datadir.RaftDir),
		Machine:               s.machine,
		Version:               s.cfg.Version,
		Prepare:               prepare,
		OnLeadership:          s.runLeaderTerm,
		Pins:                  s.data.Pins(),
		OnHang:                s.cfg.OnHang,
		JoinedBefore:          s.data.ClusterID() != "",
		HeartbeatTimeout:      s.cfg.ElectionTimeout,
		ElectionTimeout:       s.cfg.ElectionTimeout,
		LeaseTimeout:          s.cfg.ElectionTimeout / 2,
		SnapshotThreshold:     s.cfg.SnapshotThreshold,
		MinVotersAfterCleanup: max(3, s.cfg.BootstrapExpect),
		WatchdogTimeout:       s.cfg.Watchdog,
		Log:                   s.log,
		Registerer:            s.metrics,
	}
	if s.net != nil {
		s.net.Configure(&conf)
		conf.HTTP, conf.Draining, conf.Stopping = s.url, s.draining.Load, s.stopping.Load
	}
	return conf
}

// openAgentHub makes the hub of the agents that connect here, and binds it to the leader's
// scheduler, wherever that is.
func (s *Server) openAgentHub(context.Context) error {
	s.hub = agentconn.New(agentMemory(s.memory, agentconn.Config{
		NodeID:       s.data.NodeID(),
		ClusterID:    s.machine.ClusterID,
		SendToLeader: s.relay.SendToLeader,
		Congested:    s.congested,
		// Others than agents must get in, too.
		MaxSessions: min(20_000, s.sockets.Clients/4*3),
		NodeURLs:    s.agentURLs,
		Log:         s.log,
		Registerer:  s.metrics,
	}))
	s.relay.Bind(s.hub, s.sched)
	return nil
}

func (s *Server) newAPI() *httpapi.API {
	var bootstrapStatus func() string
	readOnly := func() error { return nil }
	if s.net != nil {
		bootstrapStatus, readOnly = s.net.BootstrapStatus, s.net.CheckSplitBrain
	}
	var expiry func() time.Time
	if s.secrets.Certificate != nil {
		expiry = s.secrets.Certificate.Expiry
	}
	return httpapi.New(httpapi.Config{
		Machine:           s.machine,
		Node:              s.node,
		Admitter:          s.admitter,
		Definitions:       s.definitions,
		Cluster:           clusterAdmin{s},
		Scheduler:         s.relay,
		Hub:               s.relay,
		Caller:            s.relay,
		Tokens:            s.secrets.Tokens,
		WebhookSecret:     secrets.WebhookLookup(s.cfg.WebhookSecrets),
		Version:           s.cfg.Version,
		Draining:          s.draining.Load,
		BootstrapStatus:   bootstrapStatus,
		ReadOnly:          readOnly,
		CertificateExpiry: expiry,
		TempDir:           s.data.Join(datadir.ScratchDir),
		DiskReserve:       s.disk.Reserve,
		DiskLow:           s.diskLow,
		Memory:            s.apiMemory,
		Gatherer:          s.metrics,
		Registerer:        s.metrics,
		Log:               s.log,
	})
}

// newRelay creates the relay between agents and the leader.
func (s *Server) newRelay() *relay.Relay {
	cfg := relay.Config{NodeID: s.data.NodeID(), Congested: s.congested, StreamMemory: s.apiMemory.Streams, Log: s.log}
	if s.net != nil {
		cfg.Mesh, cfg.PeerIDs = s.net.Mesh(), s.net.PeerIDs
	}
	return relay.New(cfg)
}

// openNetwork opens the cluster port.
func (s *Server) openNetwork() (err error) {
	s.net, err = peers.Open(linkMemory(s.memory, peers.Config{
		Listen:          s.cfg.Cluster,
		Advertise:       s.cfg.Advertise,
		Join:            s.cfg.Join,
		BootstrapExpect: s.cfg.BootstrapExpect,
		KeyFile:         s.cfg.KeyFile,
		Version:         s.cfg.Version,
		Data:            s.data,
		Machine:         s.machine,
		HTTPURL:         func() string { return s.url },
		Draining:        s.draining.Load,
		Drain:           s.drain,
		OnSync:          func() { s.hub.NodesChanged() },
		MaxHandshakes:   s.sockets.Handshakes,
		Reloader:        s.reloader,
		Log:             s.log,
		Registerer:      s.metrics,
	}))
	return err
}

// agentURLs returns the API URLs of all nodes that accept agents, starting with this node's.
func (s *Server) agentURLs() (urls []string) {
	if !s.draining.Load() {
		urls = append(urls, s.url)
	}
	if s.net != nil {
		urls = append(urls, s.net.PeerURLs()...)
	}
	return urls
}

func (s *Server) openBackups(context.Context) (err error) {
	s.backups, err = localbackup.New(localbackup.Config{
		Data: s.data, Machine: s.machine, Disk: s.disk,
		Interval: s.cfg.BackupEvery, Keep: s.cfg.BackupKeep, Version: s.cfg.Version,
		Log: s.log, Registerer: s.metrics,
	})
	return err
}
