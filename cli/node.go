package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/gctune"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server"
)

// nodeWatchdogTimeout is after how long a node that a frozen disk has frozen, too, is killed
// by the kernel. A node on somebody's laptop (`orrery dev`) may be stopped with Ctrl-Z
// for as long as one likes.
const nodeWatchdogTimeout = 30 * time.Second

// runWithLocalNode runs a node, and body once the node answers. The node stops after body
// has returned; when the node fails first, the context of body ends. Interrupted
// by ctx, it returns what body does. A node that has to begin anew does so, with body.
func (a *app) runWithLocalNode(ctx context.Context, cfg server.Config, body func(context.Context, *server.Server) error) error {
	tuning, stopTuning := context.WithCancel(context.WithoutCancel(ctx))
	defer stopTuning()
	gctune.Start(tuning, memory.New(cfg.Memory))
	cfg.OnHang = func(err error) {
		// An orderly shutdown would wait for the disk forever, and a hung node must not look alive.
		_, _ = fmt.Fprintf(a.out.Stderr, "orrery: %s\n", err)
		a.flushAndExit(exit.Failure)
	}
	err := a.runWithRestartOnResync(ctx, func() error { return a.runNode(ctx, cfg, body) })
	if failed, ok := errors.AsType[*nodeExitError](err); ok {
		return exit.Failuref("", "%s", failed)
	}
	return err
}

// nodeExitError is why a node has ended by itself.
type nodeExitError struct{ error }

func (e *nodeExitError) Unwrap() error { return e.error }

// minUptimeForRestart is how long a node must have run to be started again by itself: one that
// fails again and again is somebody's to look at.
const minUptimeForRestart = time.Minute

// runWithRestartOnResync runs a node, and again when it has ended to get the state of the cluster from the
// leader: at once the first time, then only when it had run for a while.
func (a *app) runWithRestartOnResync(ctx context.Context, run func() error) error {
	for first := true; ; first = false {
		start := time.Now()
		err := run()
		if !errors.Is(err, server.ErrRestartRequired) || ctx.Err() != nil || !first && time.Since(start) < minUptimeForRestart {
			return err
		}
		a.out.StderrPrintf("%s; it does so now\n", err)
	}
}

func (a *app) runNode(ctx context.Context, cfg server.Config, body func(context.Context, *server.Server) error) error {
	srv, err := server.New(cfg)
	a.markStarted()
	if errors.Is(err, server.ErrConfig) {
		return exit.Usagef("%s", err)
	} else if err != nil {
		return exit.Failuref("", "%s", err)
	}
	inner, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	nodeCtx, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	if cfg.Watchdog > 0 { // a service, and nobody's terminal
		defer a.hangupHandler.OnReload(func() { srv.Reload(nodeCtx) })()
	}
	ended := make(chan error, 1)
	go func() {
		err := srv.Run(nodeCtx)
		if nodeCtx.Err() == nil && err == nil {
			err = errors.New("the node ended unexpectedly")
		}
		fail(err)
		ended <- err
	}()
	if err = a.waitNodeReady(inner, srv, cfg); err == nil {
		err = body(inner, srv)
	} else if cfg.Cluster != "" {
		err = exit.IgnoreInterrupt(err) // waiting for others may be ended
	}
	stop()
	if nodeErr := <-ended; nodeErr != nil {
		// Whatever body met was a consequence.
		return &nodeExitError{nodeErr}
	}
	return err
}

// peerWaitNoticeDelay is how long a node of a cluster waits before it says so.
const peerWaitNoticeDelay = 3 * time.Second

// waitNodeReady waits until the node answers. A node of a cluster may wait for others,
// so it tells the person who started it.
func (a *app) waitNodeReady(ctx context.Context, srv *server.Server, cfg server.Config) error {
	notice := make(<-chan time.Time)
	if cfg.Cluster != "" {
		timer := time.NewTimer(peerWaitNoticeDelay)
		defer timer.Stop()
		notice = timer.C
	}
	for {
		select {
		case <-srv.Ready():
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-notice:
			a.out.StderrPrintf("waiting for the other nodes; `orrery cluster status --addr %s` says how it stands, Ctrl-C ends this node\n", loopbackURL(srv))
		}
	}
}

// runAgentWithDrainNotice runs an agent until ctx ends, and tells that ending may take a while.
func (a *app) runAgentWithDrainNotice(ctx context.Context, ag *agent.Agent, drain time.Duration) error {
	a.markStarted()
	noticePrinted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(noticePrinted)
		a.out.StderrPrintf("stopping; running jobs have %s to finish, Ctrl-C again ends at once\n", output.FormatElapsed(drain))
	})
	err := ag.Run(ctx)
	if !stop() {
		<-noticePrinted
	}
	return exit.IgnoreInterrupt(err)
}

// loopbackURL is the address of a node as a program on this machine reaches it.
func loopbackURL(s *server.Server) string {
	scheme, _, _ := strings.Cut(s.URL(), "://")
	return scheme + "://" + loopbackAddr(s.Addr())
}

// loopbackAddr turns the address of every interface into that of loopback.
func loopbackAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}
