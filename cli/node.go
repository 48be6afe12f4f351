package cli

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/orrery-io/orrery/cli/internal/exit"
	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/overload/gctune"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/server"
)

// nodeWatchdogTimeout is how long a node may be frozen before the kernel kills it. A hung disk is
// one cause of a frozen node.
//
// `orrery dev` does not use the watchdog, so that a developer can suspend the process with Ctrl-Z
// for any length of time.
const nodeWatchdogTimeout = 30 * time.Second

// runWithLocalNode starts a node and calls body once the node is ready. When body returns,
// runWithLocalNode stops the node and returns the error from body.
//
// If the node fails while body is running, the context passed to body is cancelled, and
// runWithLocalNode returns the node's error instead.
//
// If the node has to restart in order to resynchronize with the cluster, body is called again after
// the restart.
func (a *app) runWithLocalNode(ctx context.Context, cfg server.Config, body func(context.Context, *server.Server) error) error {
	if a.ownsProcess {
		tuning, stopTuning := context.WithCancel(context.WithoutCancel(ctx))
		defer stopTuning()
		gctune.Start(tuning, memory.New(cfg.Memory))
	}
	cfg.OnHang = func(err error) {
		// Exit immediately, without an orderly shutdown. An orderly shutdown would wait forever for
		// the hung disk. During that wait, the node would still appear to be alive.
		_, _ = fmt.Fprintf(a.out.Stderr, "orrery: %s\n", err)
		a.flushAndExit(exit.Failure)
	}

	err := a.runWithRestartOnResync(ctx, func() error { return a.runNode(ctx, cfg, body) })
	if failed, ok := errors.AsType[*nodeExitError](err); ok {
		return exit.Failuref("", "%s", failed)
	}
	return err
}

// nodeExitError wraps the error from a node that stopped without being asked to.
type nodeExitError struct{ error }

func (e *nodeExitError) Unwrap() error { return e.error }

// minUptimeForRestart prevents restart loops. If a restarted node stops again within this time, it
// is not restarted a second time, because it needs an operator's attention.
const minUptimeForRestart = time.Minute

// runWithRestartOnResync calls the run function to run a node. A node sometimes stops so that it
// can fetch the cluster state from the leader again. In that case, runWithRestartOnResync restarts
// the node by calling the function again.
//
// The first restart always happens. A later restart happens only if the node has been up for at
// least minUptimeForRestart.
func (a *app) runWithRestartOnResync(ctx context.Context, run func() error) error {
	for first := true; ; first = false {
		start := time.Now()
		err := run()
		looping := !first && time.Since(start) < minUptimeForRestart
		if !errors.Is(err, server.ErrRestartRequired) || ctx.Err() != nil || looping {
			return err
		}
		a.out.StderrPrintf("%s; restarting now\n", err)
	}
}

// runNode runs a node once, without restarting it, and calls body when it is ready. If the node fails,
// runNode returns a *nodeExitError.
func (a *app) runNode(ctx context.Context, cfg server.Config, body func(context.Context, *server.Server) error) error {
	isOpenBackup := !cfg.ReadOnlyAt.IsZero()
	cfg.Tracing.FromEnvironment = !isOpenBackup
	a.notifySystemd("STATUS=Opening the database")
	srv, err := a.newServer(cfg)
	a.markStarted()
	if errors.Is(err, server.ErrConfig) {
		return exit.Usagef("%s", err)
	}
	if err != nil {
		return exit.Failuref("", "%s", err)
	}

	bodyCtx, cancelBody := context.WithCancelCause(ctx)
	defer cancelBody(nil)
	// The node outlives ctx, so that body can still use it while it shuts down.
	nodeCtx, stopNode := context.WithCancel(context.WithoutCancel(ctx))
	defer stopNode()

	if cfg.Watchdog > 0 { // only `orrery server` reloads on SIGHUP, and it is the only command that sets Watchdog
		a.hangupHandler.OnReload(func() { srv.Reload(nodeCtx) })
		// While the node restarts to resynchronize, SIGHUP must not stop the process, so leave a handler
		// that does nothing.
		defer a.hangupHandler.OnReload(func() {})
	}

	ended := make(chan error, 1)
	go func() {
		err := srv.Run(nodeCtx)
		if nodeCtx.Err() == nil && err == nil {
			err = errors.New("the node stopped unexpectedly")
		}
		cancelBody(err)
		ended <- err
	}()

	err = a.waitNodeReady(bodyCtx, srv, cfg)
	if err == nil {
		err = body(bodyCtx, srv)
	} else if cfg.Cluster != "" {
		err = exit.IgnoreInterrupt(err) // Ctrl-C while waiting for other nodes is not an error
	}

	stopNode()
	if nodeErr := <-ended; nodeErr != nil {
		// Prefer the node's error to the callback's error. A node failure cancels the callback's
		// context, so it is usually the reason that the callback failed too.
		return &nodeExitError{nodeErr}
	}
	return err
}

// peerWaitNoticeDelay is how long a cluster node may take to become ready before a notice is
// printed.
const peerWaitNoticeDelay = 3 * time.Second

// waitNodeReady waits until the node is ready. A node in a cluster may have to wait for the other
// nodes. If such a node is not ready after peerWaitNoticeDelay, waitNodeReady prints a notice.
func (a *app) waitNodeReady(ctx context.Context, srv *server.Server, cfg server.Config) error {
	notice := make(<-chan time.Time) // never fires on a standalone node
	if cfg.Cluster != "" {
		timer := time.NewTimer(peerWaitNoticeDelay)
		defer timer.Stop()
		notice = timer.C
	}

	for {
		select {
		case <-srv.Ready():
			a.notifyStarted("Listening at " + srv.URL())
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-notice:
			// The operator might be waiting for `systemctl start` to return before starting the other nodes.
			a.notifyStarted("Waiting to join the cluster and catch up")
			a.out.StderrPrintf("waiting for the other nodes; check with `%s`, or press Ctrl-C to stop\n",
				statusCommand(loopbackURL(srv), cfg))
		}
	}
}

// statusCommand returns a shell command that shows the status of the node at the loopback address url.
func statusCommand(url string, cfg server.Config) string {
	command := "orrery cluster status --addr " + quoteForShell(url)
	switch {
	case cfg.TLSAuto:
		command = "orrery cluster ca " + quoteForShell(cfg.ClusterKeyFile) + " | " + command + " --ca-file /dev/stdin"
	case cfg.TLSCert != "": // the certificate is unlikely to cover the loopback address
		command = "orrery cluster status --addr NODE_URL --ca-file CA_FILE"
	}
	if cfg.TokenFile != "" {
		command += " --token-file " + quoteForShell(cfg.TokenFile)
	}
	return command
}

// runAgentWithDrainNotice runs ag. When ctx is done, it prints a notice that states how much time
// the running jobs are given to finish.
func (a *app) runAgentWithDrainNotice(ctx context.Context, ag *agent.Agent, drain time.Duration) error {
	a.markStarted()
	a.notifyStarted("Running") // do not wait for a connection, because the cluster may be unreachable for a long time

	noticePrinted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(noticePrinted)
		a.notifyDraining(drain)
		a.out.StderrPrintf("stopping; running jobs have %s to finish (press Ctrl-C again to exit immediately)\n",
			output.FormatElapsed(drain))
	})

	err := ag.Run(ctx)
	if !stop() { // the callback has started, so let it finish printing
		<-noticePrinted
	}
	return exit.IgnoreInterrupt(err)
}

// loopbackURL returns the URL at which a program on this machine can reach s.
func loopbackURL(s *server.Server) string {
	scheme, _, _ := strings.Cut(s.URL(), "://")
	return scheme + "://" + loopbackAddr(s.Addr())
}

// loopbackAddr replaces a wildcard host in addr with 127.0.0.1.
func loopbackAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return addr
	}

	ip := net.ParseIP(host)
	isWildcard := host == "" || (ip != nil && ip.IsUnspecified())
	if isWildcard {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port)
}
