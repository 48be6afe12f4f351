package server

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/internal/text/remedy"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/internal/httpserver"
)

// ErrRestartRequired means that the node has discarded its state in order to fetch a copy from the
// leader. Use errors.Is to test the error from Run against it. The caller should then create and
// run a new Server with the same Config, as the orrery command does.
var ErrRestartRequired = cluster.ErrRestartToResync

// component is one of the node's running services.
type component struct {
	name string
	// stopEarly is true if the component is cancelled as soon as shutdown starts. Other components
	// are cancelled one at a time, in reverse start order.
	stopEarly bool
	cancel    context.CancelFunc
	done      chan struct{}
	runErr    error
}

// startComponent runs a component in a new goroutine. A component is expected to run until it is
// cancelled. If it returns earlier, startComponent passes an error to the fail callback, which
// stops the node.
func startComponent(name string, run func(context.Context) error, fail context.CancelCauseFunc) *component {
	ctx, stop := context.WithCancel(context.Background())
	c := &component{name: name, cancel: stop, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		c.runErr = run(ctx)
		if ctx.Err() == nil {
			if c.runErr == nil {
				c.runErr = errors.New("stopped unexpectedly")
			}
			fail(fmt.Errorf("%s: %w", c.name, c.runErr))
		}
	}()
	return c
}

// stopAndWait cancels the component, waits for it and returns its error.
func (c *component) stopAndWait() error {
	c.cancel()
	<-c.done
	return c.runErr
}

// Run runs the node until ctx ends or a component fails. If ctx ends, it waits up to 35 seconds for
// the call and notify steps in flight. It then stops accepting requests,
// redirects agents to other nodes, stops Raft and flushes the database. It returns nil after an
// ordinary cancellation. Call it only once.
func (s *Server) Run(ctx context.Context) error {
	defer s.Close()
	parent := ctx
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	components := s.startComponents(fail)
	s.log.InfoContext(ctx, "node started", obs.Node(s.dataDir.NodeID()), obs.Addr(s.Addr()), obs.Path(s.dataDir.Path()))

	<-ctx.Done()
	cause := context.Cause(ctx)
	stopCtx := context.WithoutCancel(ctx)
	wasAskedToStop := errors.Is(cause, context.Cause(parent)) // otherwise, a component has failed
	if wasAskedToStop {
		s.prepareToStop(stopCtx)
	}
	stopErr := s.stopComponents(stopCtx, components)

	// Report the most serious problem: a lost file, then the failure that stopped the node, then errors while stopping.
	if lost := s.dataDir.FileChecker().Check(); lost != nil {
		return s.rescueDatabase(stopCtx, lost)
	}
	if !errors.Is(cause, context.Canceled) {
		return s.adviseOnFatalEntry(cause)
	}
	if stopErr != nil {
		return fmt.Errorf("stop: %w", stopErr)
	}
	return nil
}

// startComponents starts the node's components in dependency order, and returns them in that order.
//
// They stop in reverse order. While a component stops, its dependencies are therefore still running. The
// component can use them to finish its in-flight work and report that work to the other nodes.
func (s *Server) startComponents(fail context.CancelCauseFunc) []*component {
	var components []*component
	start := func(name string, run func(context.Context) error) {
		components = append(components, startComponent(name, run, fail))
	}
	// A frontend is cancelled as soon as shutdown starts, instead of waiting for its turn.
	startFrontend := func(name string, run func(context.Context) error) {
		start(name, run)
		components[len(components)-1].stopEarly = true
	}

	start("memory", s.memoryBudget.WatchHeap)
	start("database", s.runDatabase)
	start("caches", s.pruneCaches)
	start("disk", s.diskBudget.Run)
	start("data directory", s.dataDir.FileChecker().Watch)

	if s.peerNetwork != nil {
		s.peerNetwork.StartComponents(start)
	}
	start("consensus", s.raftNode.Run)
	start("continuous backup", s.runContinuousBackup)
	start("readiness", s.signalReadyAndPruneQuarantine)
	start("health", s.healthChecker.Run)
	start("relay", s.agentRelay.Run)
	startFrontend("agents", s.agentHub.Run)
	if s.peerNetwork != nil {
		start("members", s.peerNetwork.SyncMembersLoop)
	}

	startFrontend("backups", s.localBackups.Run)
	startFrontend("free pages", s.reclaimSpace)
	if s.profileListener != nil {
		startFrontend("profiles", func(ctx context.Context) error {
			return httpserver.ServePprof(ctx, s.profileListener, httpapi.BodyTimeout, s.secrets.Tokens == nil)
		})
	}
	start("files", s.configReloader.Run)
	startFrontend("http", s.serveHTTP)
	return components
}

// rescueDatabase backs up the open database after the data directory has lost a file. It returns the
// error for the operator.
func (s *Server) rescueDatabase(ctx context.Context, lost error) error {
	s.log.ErrorContext(ctx, "the data directory has lost a file; saving a backup of the open database", obs.Err(lost))
	index, term := s.stateMachine.AppliedPosition()
	return s.dataDir.RescueAndExplainLostFiles(lost, s.isStandalone(), datadir.RescuableDatabase{
		ClusterID:        s.stateMachine.ClusterID(),
		FormerClusterIDs: s.stateMachine.Settings().FormerClusterIDs,
		Index:            index,
		Term:             term,
		Backup:           func(path string) error { return s.stateMachine.BackupFromWriter(ctx, path, time.Now(), s.cfg.Version) },
	})
}

// adviseOnFatalEntry adds the operator's options to err if a log entry has stopped the node.
func (s *Server) adviseOnFatalEntry(err error) error {
	index, ok := fsm.FatalEntry(err)
	if !ok {
		return err
	}

	advice := remedy.FatalEntryAdvice(s.dataDir.Path(), index)
	if !s.isStandalone() {
		advice = remedy.RejoinAdvice + "; " + advice
	}
	return fmt.Errorf("%w; %s", err, advice)
}

// stopComponents stops the components in reverse order and returns their errors.
func (s *Server) stopComponents(ctx context.Context, components []*component) (err error) {
	shutdownStart := time.Now()
	s.stopping.Store(true)
	s.httpAPI.Close()
	for _, c := range components {
		if c.stopEarly {
			c.cancel()
		}
	}

	for _, c := range slices.Backward(components) {
		waitStart := time.Now()
		err = errors.Join(err, c.stopAndWait())
		if took := time.Since(waitStart); took > slowStopThreshold {
			s.log.WarnContext(ctx, "a component was slow to stop", obs.Component(c.name), obs.Elapsed(took))
		}
	}

	s.log.InfoContext(ctx, "node stopped", obs.Node(s.dataDir.NodeID()), obs.Elapsed(time.Since(shutdownStart)))
	return err
}

// slowStopThreshold is how long a component may take to stop before a warning is logged.
const slowStopThreshold = time.Second

// serveHTTP serves the API until ctx ends. It does not start serving until the startup checks have
// confirmed that the database is usable, so clients that connect earlier have to wait.
func (s *Server) serveHTTP(ctx context.Context) error {
	if !chanutil.Wait(ctx, s.raftNode.StartupChecked()) {
		return nil
	}

	cfg := httpserver.Config{
		Handler:       s.trustedProxies.Handler(s.httpAPI),
		ReadTimeout:   httpapi.BodyTimeout,
		IdentifyUsers: s.secrets.Tokens == nil && s.cfg.simulationOverrides.Network == nil,
		Log:           s.log,
	}
	if s.secrets.Certificate != nil {
		cfg.TLS = s.secrets.Certificate.TLSConfig()
	}
	return httpserver.Serve(ctx, s.httpListener, cfg)
}

func (s *Server) runDatabase(ctx context.Context) error {
	return s.raftNode.ResyncIfDamaged(s.stateMachine.Run(ctx))
}

// onDatabaseDamage is called when the database turns out to be corrupt. It reports the corruption
// to the Raft node, which stops this node if other nodes have a copy of the data.
func (s *Server) onDatabaseDamage(err error) {
	if s.raftNode != nil {
		// Use a goroutine to avoid a deadlock: the caller may hold a lock that is needed to read the log.
		go s.raftNode.ReportCorruption(err)
	}
}

// signalReadyAndPruneQuarantine closes the s.ready channel once this node has a leader and has
// caught up with the leader. It then prunes the quarantined databases.
//
// If this node is the only member, nothing is pruned, because the node may have just been recovered
// and the operator may still need an earlier copy of the database.
func (s *Server) signalReadyAndPruneQuarantine(ctx context.Context) error {
	if !s.awaitCatchUp(ctx) {
		return nil
	}

	if s.peerNetwork != nil {
		s.peerNetwork.SaveMembersOrWarn(ctx)
	}
	s.readyOnce.Do(func() { close(s.ready) })
	if s.peerNetwork != nil && len(s.peerNetwork.PeerIDs()) > 0 {
		database.PruneQuarantine(ctx, s.dataDir.EntryPath(datadir.DatabaseDir), s.log)
	}

	<-ctx.Done()
	return nil
}

// awaitCatchUp waits until this node has caught up with a leader. It returns false if ctx ends first.
func (s *Server) awaitCatchUp(ctx context.Context) bool {
	const pause = 100 * time.Millisecond
	for {
		_, err := s.raftNode.ReadIndex(ctx)
		switch {
		case err == nil:
			return true
		case ctx.Err() != nil:
			return false
		case !errors.Is(err, job.ErrNotLeader):
			s.log.DebugContext(ctx, "not ready yet", obs.Err(err))
		}
		if !ctxutil.Sleep(ctx, pause) {
			return false
		}
	}
}
