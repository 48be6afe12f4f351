//go:build linux

package chaos

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func clusterFaults() []fault {
	return []fault{
		{name: "rolling-restart", baseDuration: time.Second, minNodes: 3, inject: rollingRestart},
		{name: "transfer", baseDuration: 200 * time.Millisecond, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			c := newClient(client.Config{Addrs: h.shuffledAddrs(r)})
			if _, err := c.Cluster.TransferLeadership(ctx, ""); err != nil {
				h.logf("  leadership transfer failed: %v", err)
			}
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "install", baseDuration: 2 * time.Second, minNodes: 3, inject: forceSnapshotInstall},
		{name: "install-frozen-leader", baseDuration: 1500 * time.Millisecond, minNodes: 3, inject: freezeLeaderDuringInstall},
		{name: "wipe", baseDuration: 500 * time.Millisecond, minNodes: 3, inject: wipeNode},
		{name: "replace", baseDuration: time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n, err := h.randomFollower(ctx, r)
			if err != nil {
				return err
			}
			st, err := h.cluster.fetchStatus(ctx, n)
			if err != nil {
				return err
			}
			h.killNode(n)
			ctxutil.Sleep(ctx, duration)
			return h.replaceNode(ctx, n, st.Node)
		}},
	}
}

// wipeNode restarts a random node with an empty data directory and unchanged flags. Once the node
// is ready, its old ID must no longer be a member.
func wipeNode(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
	n := h.nodes[r.IntN(len(h.nodes))]
	for _, o := range h.nodes {
		if err := h.cluster.waitReady(ctx, o, 60*time.Second); err != nil {
			return err
		}
	}
	h.killNode(n)
	ctxutil.Sleep(ctx, duration)
	if err := n.wipe(); err != nil {
		return err
	}
	if err := h.startNode(n); err != nil {
		return err
	}
	if err := h.cluster.waitReady(ctx, n, 60*time.Second); err != nil {
		if ctx.Err() == nil {
			h.violations.add(7, "wiped node: %v", err)
		}
		return err
	}
	st, err := h.cluster.fetchStatus(ctx, n)
	if err == nil && len(st.Servers) != len(h.nodes) {
		h.violations.add(7, "%s is ready after a wipe, but the members are %v", n.name, st.Servers)
	}
	return err
}

// rollingRestart restarts the nodes one at a time, and waits until each is ready before stopping
// the next. Clients that retry must not see any errors.
func rollingRestart(ctx context.Context, h *harness, r *rand.Rand, _ time.Duration) error {
	failed := h.jobWorkload.rollingRestartFailures.Load()
	h.jobWorkload.inRollingRestart.Store(true)
	defer h.jobWorkload.inRollingRestart.Store(false)
	for _, i := range r.Perm(len(h.nodes)) {
		n := h.nodes[i]
		n.allowExit()
		if err := n.process().stop(40 * time.Second); err != nil {
			h.violations.add(0, "rolling restart: %v", err)
		}
		if err := h.startNode(n); err != nil {
			return err
		}
		if err := h.cluster.waitReady(ctx, n, 30*time.Second); err != nil {
			h.violations.add(7, "rolling restart: %v", err)
			return err
		}
		ctxutil.Sleep(ctx, 500*time.Millisecond)
	}
	if k := h.jobWorkload.rollingRestartFailures.Load() - failed; k > 0 {
		h.jobWorkload.mu.Lock()
		messages := slices.Clone(h.jobWorkload.rollingRestartErrors)
		h.jobWorkload.mu.Unlock()
		h.violations.add(7, "rolling restart: %d requests failed despite retries: %v", k, messages)
	}
	return nil
}

// forceSnapshotInstall keeps a follower down until the other nodes have compacted their Raft logs,
// so that it needs a snapshot to catch up.
func forceSnapshotInstall(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
	n, err := h.makeFollowerLag(ctx, r, duration)
	if err != nil {
		return err
	}
	if err := h.startNode(n); err != nil {
		return err
	}
	return h.waitCaughtUp(ctx, n, 45*time.Second)
}

// makeFollowerLag kills a follower and makes the other nodes compact the log entries that it lacks.
func (ha *harness) makeFollowerLag(ctx context.Context, r *rand.Rand, duration time.Duration) (*node, error) {
	n, err := ha.randomFollower(ctx, r)
	if err != nil {
		return nil, err
	}
	ha.killNode(n)
	ctxutil.Sleep(ctx, duration)
	for _, o := range ha.nodes {
		if o == n {
			continue
		}
		for range 2 { // take two snapshots, because the second removes the log entries that the first one retained
			c := newClient(client.Config{Addr: o.httpAddr})
			attemptCtx, cancel := context.WithTimeout(ctx, snapshotTimeout)
			_, err = c.Cluster.Snapshot(attemptCtx)
			cancel()
			if err != nil {
				ha.logf("  snapshot on %s failed: %v", o.name, err)
			}
			ctxutil.Sleep(ctx, 200*time.Millisecond)
		}
	}
	return n, nil
}

// snapshotTimeout is the timeout for a snapshot request. Without a timeout, the client would keep
// retrying if the node had exited.
const snapshotTimeout = 20 * time.Second

// freezeLeaderDuringInstall pauses the leader while it is sending a snapshot to a follower.
func freezeLeaderDuringInstall(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
	n, err := h.makeFollowerLag(ctx, r, duration)
	if err != nil {
		return err
	}
	l, err := h.waitForLeader(ctx)
	if err != nil {
		return err
	}
	h.net.throttle(directedLink{l.name, n.name})
	before, err := os.ReadFile(l.logFile)
	if err != nil {
		return err
	}
	if err := h.startNode(n); err != nil {
		return err
	}
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end) && ctx.Err() == nil; ctxutil.Sleep(ctx, 5*time.Millisecond) {
		text, err := os.ReadFile(l.logFile)
		if err == nil && bytes.Contains(text[len(before):], []byte("copied the database for another node")) {
			h.logf("  pausing %s while it sends a snapshot", l.name)
			ctxutil.Sleep(ctx, 300*time.Millisecond)
			break
		}
	}
	l.process().pause()
	ctxutil.Sleep(ctx, duration)
	l.process().resume()
	h.net.heal()
	return h.waitCaughtUp(ctx, n, 60*time.Second)
}

// waitCaughtUp waits until n has applied the log up to the leader's current commit index.
func (ha *harness) waitCaughtUp(ctx context.Context, n *node, limit time.Duration) error {
	l, err := ha.waitForLeader(ctx)
	if err != nil {
		return err
	}
	target, err := ha.cluster.fetchStatus(ctx, l)
	if err != nil {
		return err
	}
	var st clusterStatus
	for end := time.Now().Add(limit); time.Now().Before(end) && ctx.Err() == nil; ctxutil.Sleep(ctx, 50*time.Millisecond) {
		if st, err = ha.cluster.fetchStatus(ctx, n); err == nil && st.Applied >= target.Commit {
			return nil
		}
		if !n.process().alive() {
			return nil // the node has exited; startNode already reports unexpected exits
		}
	}
	if ctx.Err() == nil {
		ha.violations.add(7, "%s has applied index %d after %s, want at least %d", n.name, st.Applied, limit, target.Commit)
	}
	return nil
}

// replaceNode removes n from the cluster, restarts it with an empty data directory and waits until
// it becomes a voter.
func (ha *harness) replaceNode(ctx context.Context, n *node, id string) error {
	ha.killNode(n)
	r := rand.New(rand.NewPCG(ha.seed, 4))
	var last error
	for range 20 {
		c := newClient(client.Config{Addrs: ha.shuffledAddrs(r)})
		if _, last = c.Cluster.RemoveMember(ctx, id, true); last == nil || !ctxutil.Sleep(ctx, 500*time.Millisecond) {
			break
		}
	}
	if last != nil && ctx.Err() == nil {
		ha.violations.add(7, "could not remove %s from the cluster: %v", n.name, last)
		return last
	}
	if err := n.wipe(); err != nil {
		return err
	}
	if err := ha.startNode(n); err != nil {
		return err
	}
	for end := time.Now().Add(60 * time.Second); time.Now().Before(end) && ctx.Err() == nil; ctxutil.Sleep(ctx, 100*time.Millisecond) {
		st, err := ha.cluster.fetchStatus(ctx, n)
		if err != nil {
			continue
		}
		for _, s := range st.Servers {
			if s.ID == st.Node && s.Voter {
				return nil
			}
		}
	}
	if ctx.Err() == nil {
		ha.violations.add(7, "the replacement for %s did not become a voter within 60s", n.name)
		return fmt.Errorf("%s did not join", n.name)
	}
	return nil
}

// checkEqualAfterCorruption checks a node that started with a corrupted file. Once the node has
// caught up, it must have the same rows as the other nodes. A node that detects the corruption
// exits, and fetches the state from the other nodes on its next start.
//
// Some data, such as an index key, has no checksum. Only cluster verification detects a bit flip in
// such data. This is a known limitation, so in that case the node is replaced and no violation is
// reported.
func (ha *harness) checkEqualAfterCorruption(ctx context.Context, n *node, id, description string) error {
	r := rand.New(rand.NewPCG(ha.seed, 3))
	c := newClient(client.Config{Addrs: ha.shuffledAddrs(r)})
	var v *api.Verification
	var err error
	for range 3 {
		if err = ha.waitCaughtUp(ctx, n, 45*time.Second); err == nil {
			v, err = c.Cluster.Verify(ctx)
		}
		if err == nil && slices.Contains(v.Missing, id) {
			n.process().WaitExit(15 * time.Second)
		}
		if n.process().alive() {
			break
		}
		ha.logf("  %s exited: %s", n.name, lastLines(n.logFile, 1))
		if err := ha.startNode(n); err != nil {
			return err
		}
		n.allowExit()
	}
	switch {
	case err != nil:
		ha.logf("  verification failed: %v", err)
	case !v.Equal && strings.HasPrefix(description, bitFlipDescription):
		ha.logf("  KNOWN GAP: %s kept running with corruption (%s) that only verify detects", n.name, description)
		ha.verifyOnlyCorruptionCount++
		return ha.replaceNode(ctx, n, id)
	case !v.Equal:
		ha.violations.add(4, "%s kept running with corruption (%s), and its rows differ (node ID %s): %v %v", n.name, description, id, v.Hashes, v.Inconsistencies)
		ha.saveDatabases(ctx)
	}
	return nil
}
