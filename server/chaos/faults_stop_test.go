//go:build linux

package chaos

import (
	"context"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

// These timeouts include a margin for a busy machine. An undisturbed node stops in less than two
// seconds.
const (
	nodeStopTimeout = 6 * time.Second
	// maxUnavailability is how long submissions may fail while one node is stopping.
	maxUnavailability = 6 * time.Second
)

func stopFaults() []fault {
	leader := func(ctx context.Context, h *harness, _ *rand.Rand) (*node, error) { return h.waitForLeader(ctx) }
	follower := func(ctx context.Context, h *harness, r *rand.Rand) (*node, error) { return h.randomFollower(ctx, r) }
	stop := func(name string, heals bool, target func(ctx context.Context, h *harness, r *rand.Rand) (*node, error)) fault {
		return fault{name: name, baseDuration: 2 * time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n, err := target(ctx, h, r)
			if err != nil {
				return err
			}
			h.net.block(linksBetween([]string{n.name}, h.otherNodeNames(n))...)
			ctxutil.Sleep(ctx, duration)
			if heals {
				h.net.heal()
				// Wait for a random time, so that the node is sometimes stopped before it has
				// discovered the new leader, and sometimes after.
				ctxutil.Sleep(ctx, time.Duration(r.IntN(300))*time.Millisecond)
			}
			h.stopUnderLoad(ctx, n)
			return nil
		}}
	}
	return []fault{
		stop("stop-deposed-leader", true, leader),
		stop("stop-isolated-leader", false, leader),
		stop("stop-isolated-follower", false, follower),
	}
}

// stopUnderLoad stops a node with SIGTERM while submitting jobs. The node must exit within
// nodeStopTimeout and must not block the submissions.
func (ha *harness) stopUnderLoad(ctx context.Context, n *node) {
	n.allowExit()
	start := time.Now()
	stopped, end := context.WithCancel(ctx)
	var submitters sync.WaitGroup
	var longest time.Duration
	submitters.Go(func() {
		for stopped.Err() == nil {
			took, err := ha.submitProbeUntilAcked(ctx, maxUnavailability)
			longest = max(longest, took)
			if err != nil {
				return
			}
			ctxutil.Sleep(stopped, 20*time.Millisecond)
		}
	})
	if err := n.process().stop(nodeStopTimeout); err != nil {
		ha.violations.add(0, "stop under load: %v; its log ends with: %s", err, lastLines(n.logFile, 3))
	}
	took := time.Since(start)
	end()
	submitters.Wait()
	if longest > maxUnavailability {
		ha.violations.add(7, "while %s was stopping, submissions failed for %s", n.name, longest.Round(time.Millisecond))
	}
	ha.logf("  %s stopped after %s; the slowest submission meanwhile took %s", n.name, took.Round(time.Millisecond), longest.Round(time.Millisecond))
	ha.debugLog.write("stopped", map[string]any{"node": n.name, "ms": took.Milliseconds(), "submit_ms": longest.Milliseconds()})
}
