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
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/obs"
	"github.com/orrery-io/orrery/server/internal/datadir"
	"github.com/orrery-io/orrery/server/internal/httpserver"
)

// ErrRestartRequired is in the error of Run when the node has to begin anew with what the leader
// has: whoever runs it makes another one of the same Config. The program orrery does.
var ErrRestartRequired = cluster.ErrRestartToResync

// component is one of the node's services while it runs.
type component struct {
	name string
	// stopEarly is for a part that serves others: it begins to end when the node does, beside
	// those that it needs.
	stopEarly bool
	cancel    context.CancelFunc
	done      chan struct{}
	err       error
}

// startComponent runs a part until its stop is called. A part that ends earlier ends the
// node: its error becomes the cause with which fail is called.
func startComponent(name string, run func(context.Context) error, fail context.CancelCauseFunc) *component {
	ctx, stop := context.WithCancel(context.Background())
	p := &component{name: name, cancel: stop, done: make(chan struct{})}
	go func() {
		defer close(p.done)
		p.err = run(ctx)
		if ctx.Err() == nil {
			if p.err == nil {
				p.err = errors.New("ended unexpectedly")
			}
			fail(fmt.Errorf("%s: %w", p.name, p.err))
		}
	}()
	return p
}

// stopAndWait stops the part, waits for it, and returns what it returned.
func (p *component) stopAndWait() error {
	p.cancel()
	<-p.done
	return p.err
}

// Run runs the node until ctx ends or a part fails, then stops it in order: no new
// requests, agents told to reconnect, consensus, and last the database, flushed.
// It returns nil on ordinary cancellation. It may be called once.
func (s *Server) Run(ctx context.Context) error {
	defer s.Close()
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	// In the order in which they need each other; they end in the opposite one, so that
	// whatever is under way can still be finished, and told to the other nodes.
	parts := []*component{startComponent("memory", s.memory.Watch, fail), startComponent("database", s.machine.Run, fail), startComponent("caches", s.pruneCaches, fail)}
	begin := func(name string, run func(context.Context) error) {
		parts = append(parts, startComponent(name, run, fail))
	}
	serve := func(name string, run func(context.Context) error) {
		begin(name, run)
		parts[len(parts)-1].stopEarly = true
	}
	begin("disk", s.disk.Run)
	begin("data directory", s.data.Pins().Watch)
	if s.net != nil {
		s.net.Start(begin)
	}
	begin("consensus", s.node.Run)
	begin("readiness", s.awaitReady)
	begin("relay", s.relay.Run)
	serve("agents", s.hub.Run)
	if s.net != nil {
		begin("members", s.net.SyncMembers)
	}
	serve("backups", s.backups.Run)
	if s.profileListener != nil {
		serve("profiles", func(ctx context.Context) error {
			return httpserver.ServeProfile(ctx, s.profileListener, httpapi.BodyTimeout)
		})
	}
	begin("files", s.reloader.Run)
	serve("http", s.serveHTTP)
	s.log.InfoContext(ctx, "node started", obs.Node(s.data.NodeID()), obs.Addr(s.Addr()), obs.Path(s.data.Path()))

	<-ctx.Done()
	cause := context.Cause(ctx)
	err := s.stop(context.WithoutCancel(ctx), parts)
	if lost := s.data.Pins().Check(); lost != nil {
		ctx := context.WithoutCancel(ctx)
		s.log.ErrorContext(ctx, "the data directory has lost a file; saving a backup of the open database", obs.Err(lost))
		return s.data.ExplainLostFiles(lost, s.standalone(), func(path string) error {
			return s.machine.RescueBackup(ctx, path, time.Now(), s.cfg.Version)
		})
	}
	if errors.Is(cause, context.Canceled) && err == nil {
		return nil
	}
	if errors.Is(cause, context.Canceled) {
		return fmt.Errorf("stop: %w", err)
	}
	return cause
}

// stop ends the parts, and returns what is wrong with that.
func (s *Server) stop(ctx context.Context, parts []*component) (err error) {
	began := time.Now()
	s.stopping.Store(true)
	s.api.Close()
	for _, p := range parts {
		if p.stopEarly {
			p.cancel()
		}
	}
	for _, p := range slices.Backward(parts) {
		since := time.Now()
		err = errors.Join(err, p.stopAndWait())
		if took := time.Since(since); took > slowStopThreshold {
			s.log.WarnContext(ctx, "a part of this node took long to stop", obs.Component(p.name), obs.Took(took))
		}
	}
	s.log.InfoContext(ctx, "node stopped", obs.Node(s.data.NodeID()), obs.Took(time.Since(began)))
	return err
}

// slowStopThreshold is from when on the log names a part that holds up the end of the node.
const slowStopThreshold = time.Second

// serveHTTP answers HTTP until ctx ends. Who comes before it is known that the database
// stays has to wait.
func (s *Server) serveHTTP(ctx context.Context) error {
	select {
	case <-s.node.StartupChecked():
	case <-ctx.Done():
		return nil
	}
	cfg := httpserver.Config{Handler: s.api, ReadTimeout: httpapi.BodyTimeout, Log: s.log}
	if s.secrets.Certificate != nil {
		cfg.TLS = s.secrets.Certificate.TLSConfig()
	}
	return httpserver.Serve(ctx, s.listener, cfg)
}

// onDatabaseDamage ends a node whose database is damaged, when others have what it had.
func (s *Server) onDatabaseDamage(err error) {
	if s.node != nil {
		go s.node.ReportCorruption(err) // the reader may hold what reading the log needs
	}
}

// Addr is the address that the node listens on, with the real port.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// URL is where this node's API is, as seen from this machine.
func (s *Server) URL() string {
	if s.secrets.Certificate != nil {
		return "https://" + s.Addr()
	}
	return "http://" + s.Addr()
}

// ID is the id of this node.
func (s *Server) ID() string { return s.data.NodeID() }

// ClusterAddr is where other nodes reach this one, "" for a node alone.
func (s *Server) ClusterAddr() string {
	if s.net == nil {
		return ""
	}
	return s.net.Addr()
}

// Ready is closed once the node has a leader, which may be itself, and has caught up
// with it.
func (s *Server) Ready() <-chan struct{} { return s.ready }

// Close releases the resources that New opened and flushes the log. Run calls it before returning.
func (s *Server) Close() {
	s.closeOnce.Do(func() {
		defer s.logQueue.Flush()
		if s.listener != nil {
			_ = s.listener.Close()
		}
		if s.profileListener != nil {
			_ = s.profileListener.Close()
		}
		if s.node != nil {
			s.node.Close()
		}
		if s.net != nil {
			s.net.Close()
		}
		if s.machine != nil {
			if err := s.machine.Close(); err != nil {
				s.log.Error("close database", obs.Err(err))
			}
		}
		if s.data != nil {
			_ = s.data.Close()
		}
	})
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
			if s.net != nil {
				s.net.SaveMembers(ctx)
			}
			s.readyOnce.Do(func() { close(s.ready) })
			if s.net != nil && len(s.net.PeerIDs()) > 0 {
				fsm.PruneQuarantine(ctx, s.data.Join(datadir.DatabaseDir), s.log)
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

// Reload reads the token file, the TLS certificate and the cluster key again, and logs the outcome
// for each. A file that cannot be read keeps its previous value. It is safe for concurrent use.
func (s *Server) Reload(ctx context.Context) { s.reloader.Reload(ctx) }
