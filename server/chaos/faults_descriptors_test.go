//go:build linux

package chaos

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"golang.org/x/sys/unix"
)

// lowOpenFileLimit is the limit on open files during the exhaust-descriptors fault.
const lowOpenFileLimit = 512

func descriptorFaults() []fault {
	return []fault{{name: "exhaust-descriptors", baseDuration: time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
		if err := h.floodConnections(ctx, r); err != nil {
			return err
		}
		return h.failFileOpens(ctx, h.nodes[r.IntN(len(h.nodes))], duration)
	}}}
}

// floodConnections restarts the nodes with a low limit on open files and kills one follower. It
// then floods both ports of each remaining node with idle connections, more than that limit allows.
// The follower must be able to rejoin, and every node must respond to health checks.
func (ha *harness) floodConnections(ctx context.Context, r *rand.Rand) error {
	for _, n := range ha.nodes {
		ha.killNode(n)
		n.openFileLimit = lowOpenFileLimit
		err := ha.startNode(n)
		n.openFileLimit = 0
		if err == nil {
			err = ha.cluster.waitReady(ctx, n, 30*time.Second)
		}
		if err != nil {
			return err
		}
	}
	follower, err := ha.randomFollower(ctx, r)
	if err != nil {
		return err
	}
	ha.logf("  flooding all nodes except %s", follower.name)
	ha.killNode(follower)
	const request = "GET /healthz HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer " + rootToken + "\r\n\r\n"
	flood, release := context.WithCancel(ctx)
	defer release()
	var dials sync.WaitGroup
	var failed atomic.Pointer[error]
	for _, n := range ha.nodes {
		for i := 0; n != follower && i < lowOpenFileLimit; i++ {
			for _, to := range []struct{ addr, input string }{{n.httpAddr, request}, {n.httpAddr, ""}, {n.clusterAddr, ""}} {
				dials.Go(func() {
					conn, err := (&net.Dialer{Timeout: 30 * time.Second}).DialContext(flood, "tcp", to.addr)
					if err != nil {
						failed.Store(&err)
						return
					}
					context.AfterFunc(flood, func() { _ = conn.Close() })
					if to.input != "" {
						_ = conn.SetDeadline(time.Now().Add(10 * time.Second))
						_, _ = io.WriteString(tls.Client(conn, newTLSConfig()), to.input) // the node may already have closed the connection
					}
				})
			}
		}
	}
	dials.Wait()
	if err := failed.Load(); err != nil && !errors.Is(*err, unix.ECONNRESET) {
		return *err
	}
	ha.logf("  restarting %s", follower.name)
	if err := ha.startNode(follower); err != nil {
		return err
	}
	// Disable keep-alives, because a real health checker opens a new connection for every probe.
	prober := &cluster{httpClient: newHTTPClient(&http.Transport{DisableKeepAlives: true})}
	for _, n := range ha.nodes {
		if err := prober.waitReady(ctx, n, 30*time.Second); err != nil && ctx.Err() == nil {
			ha.violations.add(7, "during a flood of idle connections: %v", err)
		}
	}
	return nil
}

// failFileOpens makes every open and accept system call in a node's process fail with EMFILE. The
// node may stop, but it must not conclude that its data is damaged.
func (ha *harness) failFileOpens(ctx context.Context, n *node, duration time.Duration) error {
	before, err := os.ReadFile(n.logFile)
	if err != nil {
		return err
	}
	ha.logf("  %s has no file descriptors left", n.name)
	n.allowExit()
	if err := unix.Prlimit(n.process().PID(), unix.RLIMIT_NOFILE, &unix.Rlimit{Cur: 3, Max: 3}, nil); err != nil {
		return err
	}
	ctxutil.Sleep(ctx, duration)
	ha.killNode(n)
	if err := ha.startNode(n); err != nil {
		return err
	}
	notReady := ha.cluster.waitReady(ctx, n, 30*time.Second)
	after, err := os.ReadFile(n.logFile)
	if err == nil && strings.Contains(string(after[len(before):]), "quarantined") {
		ha.violations.add(0, "%s quarantined its database after it ran out of file descriptors", n.name)
	}
	return errors.Join(notReady, err)
}
