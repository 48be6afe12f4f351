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
	// Unlike the heap in use, the live heap excludes the garbage collector's headroom.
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

// openNode creates the peer network, the relay, the leader's services and the Raft node.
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

// newRelay creates the relay between agents and the leader.
func (s *Server) newRelay() *relay.Relay {
	cfg := relay.Config{NodeID: s.data.NodeID(), Congested: s.congested, StreamMemory: s.apiMemory.Streams, Log: s.log}
	if s.net != nil {
		cfg.Mesh, cfg.PeerIDs = s.net.Mesh(), s.net.PeerIDs
	}
	return relay.New(cfg)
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

// openAgentHub creates the hub for the agents that connect to this node, and binds the relay.
func (s *Server) openAgentHub(context.Context) error {
	s.hub = agentconn.New(agentMemory(s.memory, agentconn.Config{
		NodeID:       s.data.NodeID(),
		ClusterID:    s.machine.ClusterID,
		SendToLeader: s.relay.SendToLeader,
		Congested:    s.congested,
		// Leave a quarter of the connections for clients.
		MaxSessions: min(20_000, s.sockets.Clients/4*3),
		NodeURLs:    s.agentURLs,
		Log:         s.log,
		Registerer:  s.metrics,
	}))
	s.relay.Bind(s.hub, s.sched)
	return nil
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
