package server

import (
	"context"
	"regexp"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/agentconn/relay"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/internal/fdbudget"
	"github.com/orrery-io/orrery/server/internal/httpserver"
	"github.com/orrery-io/orrery/server/internal/localbackup"
	"github.com/orrery-io/orrery/server/internal/peers"
	"github.com/orrery-io/orrery/server/internal/secrets"
	"github.com/prometheus/client_golang/prometheus/collectors"
)

// This file creates the components of a node, in the order in which New needs them. A component
// that depends on a later one receives a function, which it calls only once the node runs.

func (s *Server) computeSocketLimits(ctx context.Context) (err error) {
	s.socketLimits, err = fdbudget.Compute(ctx, s.memory, s.cfg.MaxConnections, s.log)
	return err
}

func (s *Server) loadSecrets(ctx context.Context) (err error) {
	s.secrets, err = secrets.Load(ctx, secrets.Config{
		Token: s.cfg.Token, TokenFile: s.cfg.TokenFile, TLSCert: s.cfg.TLSCert, TLSKey: s.cfg.TLSKey,
		Reloader: s.reloader, Log: s.log, Registerer: s.metrics,
	})
	return err
}

// openHTTPListeners listens for clients and agents.
func (s *Server) openHTTP(ctx context.Context) (err error) {
	if s.listener, err = s.newListener(ctx); err != nil {
		return err
	}
	if s.cfg.Profile != "" {
		if s.profileListener, err = httpserver.ListenProfile(ctx, s.cfg.Profile); err != nil {
			return err
		}
	}
	s.listener = httpserver.LimitConnections(s.listener, connectionLimits(s.memory, s.socketLimits), s.metrics)
	return nil
}

// openDataDir locks the data directory.
func (s *Server) openDataDir(ctx context.Context) (err error) {
	if s.dataDir, err = datadir.Open(s.cfg.Data, s.cfg.Version); err == nil && s.dataDir.IsNew() {
		s.log.InfoContext(ctx, "the data directory is empty, so this is a new node; if it should have data, stop the node and check that its volume is mounted", obs.Path(s.dataDir.Path()))
	}
	return err
}

// openStateMachine opens the state machine.
func (s *Server) openStateMachine(ctx context.Context) (err error) {
	// Unlike the heap in use, the live heap excludes the garbage collector's headroom.
	live := collectors.GoRuntimeMetricsRule{Matcher: regexp.MustCompile("^/gc/heap/live:bytes$")}
	s.metrics.MustRegister(collectors.NewGoCollector(collectors.WithGoCollectorRuntimeMetrics(live)), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	conf := withFSMMemoryLimits(s.memory, fsm.Config{Dir: s.dataDir.Join(datadir.DatabaseDir), PinnedFiles: s.dataDir.Pins(), OnDamage: s.onDatabaseDamage, DiskReserve: s.disk.Reserve, Log: s.log, Registerer: s.metrics})
	conf.MaxDirtyBytes = int(s.capToDiskReserve(int64(conf.MaxDirtyBytes)))
	if s.machine, err = cluster.OpenOrQuarantineMachine(ctx, conf, s.dataDir.Join(datadir.RaftDir), s.dataDir.NodeID(), s.standalone()); err != nil {
		return err
	}
	if err = s.dataDir.SetClusterID(s.machine.ClusterID()); err != nil {
		return err
	}
	return s.dataDir.ResetScratch()
}

// openClusterComponents creates the peer network, the relay, the leader's services and the Raft node.
func (s *Server) openNode(context.Context) (err error) {
	if !s.standalone() {
		if err = s.openNetwork(); err != nil {
			return err
		}
	}
	if s.advertisedURL, err = httpserver.AdvertisedURL(s.cfg.HTTPAdvertise, s.Addr(), s.ClusterAddr(), s.secrets.Certificate != nil); err != nil {
		return err
	}
	s.relay = s.newRelay()
	s.sched = scheduler.New(withSchedulerMemoryLimits(s.memory, scheduler.Config{
		MaxGroupBytes:     s.cfg.overrides.GroupBytes,
		Machine:           s.machine,
		Propose:           s.propose,
		ConfirmLeadership: s.confirmLeadership,
		SendToAgents:      s.relay.Deliver,
		DiskCritical:      s.diskCriticalFunc(),
		OnAuditRepair:     s.cfg.OnRepair,
		MaxMetricLabels:   s.cfg.MetricNames,
		Log:               s.log,
		Registerer:        s.metrics,
	}))
	s.createCaches()
	workflows, err := s.newRunService()
	if err != nil {
		return err
	}
	s.services = s.leaderServices(workflows)
	conf := withClusterMemoryLimits(s.memory, s.clusterConfig(s.prepareEntryFunc(workflows)))
	conf.DiskReserveBytes, conf.DiskAllowance = s.disk.Reserve, s.disk.Allowance
	if s.cfg.DiskReserve >= 0 { // a disabled budget measures too rarely
		conf.CachedDiskFreeBytes = s.disk.Free
	}
	conf.DiskLevel, conf.SnapshotThresholdBytes = s.disk.Level, s.snapshotThreshold(conf.SnapshotThresholdBytes)
	if s.node, err = s.newNode(conf); err != nil {
		return err
	}
	if s.peerNetwork != nil {
		s.peerNetwork.AttachNode(s.node)
	}
	s.node.OnLeaderChange(s.relay.LeaderChanged)
	return nil
}

// openPeerNetwork opens the cluster port.
func (s *Server) openNetwork() (err error) {
	s.peerNetwork, err = peers.Open(withLinkMemoryLimits(s.memory, peers.Config{
		Listen:          s.cfg.Cluster,
		Advertise:       s.cfg.Advertise,
		Join:            s.cfg.Join,
		BootstrapExpect: s.cfg.BootstrapExpect,
		KeyFile:         s.cfg.KeyFile,
		Version:         s.cfg.Version,
		Data:            s.dataDir,
		Machine:         s.machine,
		HTTPURL:         func() string { return s.advertisedURL },
		Draining:        s.draining.Load,
		Drain:           s.drain,
		OnSync:          func() { s.agentHub.NodesChanged() },
		MaxHandshakes:   s.socketLimits.Handshakes,
		Reloader:        s.reloader,
		Log:             s.log,
		Registerer:      s.metrics,
	}))
	return err
}

// newRelay creates the relay between agents and the leader.
func (s *Server) newRelay() *relay.Relay {
	cfg := relay.Config{NodeID: s.dataDir.NodeID(), IsResultBacklogFull: s.resultsCongested, StreamMemory: s.apiMemory.Streams, Log: s.log}
	if s.peerNetwork != nil {
		cfg.Mesh, cfg.PeerIDs = s.peerNetwork.Mesh(), s.peerNetwork.PeerIDs
	}
	return relay.New(cfg)
}

func (s *Server) clusterConfig(prepare func([]command.Item) func([]command.Result, error)) cluster.Config {
	conf := cluster.Config{
		ID:                     s.dataDir.NodeID(),
		LogDir:                 s.dataDir.Join(datadir.RaftDir),
		Machine:                s.machine,
		Version:                s.cfg.Version,
		PrepareEntry:           prepare,
		OnLeadership:           s.runLeaderTerm,
		FilePins:               s.dataDir.Pins(),
		OnDiskHang:             s.cfg.OnHang,
		JoinedBefore:           s.dataDir.ClusterID() != "",
		HeartbeatTimeout:       s.cfg.ElectionTimeout,
		ElectionTimeout:        s.cfg.ElectionTimeout,
		LeaderLeaseTimeout:     s.cfg.ElectionTimeout / 2,
		SnapshotThresholdBytes: s.cfg.SnapshotThreshold,
		MinVotersAfterCleanup:  max(3, s.cfg.BootstrapExpect),
		WatchdogTimeout:        s.cfg.Watchdog,
		Log:                    s.log,
		Registerer:             s.metrics,
	}
	if s.peerNetwork != nil {
		s.peerNetwork.Configure(&conf)
		conf.HTTPAddress, conf.IsDraining, conf.IsStopping = s.advertisedURL, s.draining.Load, s.stopping.Load
	}
	return conf
}

// openAgentHub creates the hub for the agents that connect to this node, and binds the relay.
func (s *Server) openAgentHub(context.Context) error {
	s.agentHub = agentconn.New(withAgentMemoryLimits(s.memory, agentconn.Config{
		NodeID:          s.dataDir.NodeID(),
		ClusterID:       s.machine.ClusterID,
		SendToLeader:    s.relay.SendToLeader,
		LeaderCongested: s.resultsCongested,
		// Leave a quarter of the connections for clients.
		MaxSessions: min(20_000, s.socketLimits.Clients/4*3),
		NodeURLs:    s.agentURLs,
		Log:         s.log,
		Registerer:  s.metrics,
	}))
	s.relay.Bind(s.agentHub, s.sched)
	return nil
}

// nodeURLsForAgents returns the API URLs of all nodes that accept agents, starting with this node's.
func (s *Server) agentURLs() (urls []string) {
	if !s.draining.Load() {
		urls = append(urls, s.advertisedURL)
	}
	if s.peerNetwork != nil {
		urls = append(urls, s.peerNetwork.PeerURLs()...)
	}
	return urls
}

func (s *Server) openBackups(context.Context) (err error) {
	s.backups, err = localbackup.New(localbackup.Config{
		Data: s.dataDir, Machine: s.machine, Disk: s.disk,
		Interval: s.cfg.BackupEvery, Keep: s.cfg.BackupKeep, Version: s.cfg.Version,
		Log: s.log, Registerer: s.metrics,
	})
	return err
}

func (s *Server) newAPI() *httpapi.API {
	var bootstrapStatus func() string
	readOnly := func() error { return nil }
	if s.peerNetwork != nil {
		bootstrapStatus, readOnly = s.peerNetwork.BootstrapStatus, s.peerNetwork.CheckSplitBrain
	}
	var expiry func() time.Time
	if s.secrets.Certificate != nil {
		expiry = s.secrets.Certificate.Expiry
	}
	return httpapi.New(httpapi.Config{
		Machine:             s.machine,
		Node:                s.node,
		Admitter:            s.admitter,
		WorkflowDefinitions: s.definitions,
		Cluster:             clusterAdmin{s},
		Scheduler:           s.relay,
		Hub:                 s.relay,
		Caller:              s.relay,
		Tokens:              s.secrets.Tokens,
		WebhookSecret:       secrets.WebhookLookup(s.cfg.WebhookSecrets),
		Version:             s.cfg.Version,
		Draining:            s.draining.Load,
		BootstrapStatus:     bootstrapStatus,
		CheckWritable:       readOnly,
		CertificateExpiry:   expiry,
		TempDir:             s.dataDir.Join(datadir.ScratchDir),
		DiskReserveBytes:    s.disk.Reserve,
		DiskLow:             s.diskLow,
		MemoryBudget:        s.apiMemory,
		MetricsGatherer:     s.metrics,
		MetricsRegisterer:   s.metrics,
		Log:                 s.log,
	})
}
