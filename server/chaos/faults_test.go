//go:build linux

package chaos

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// fault is a kind of failure that the suite can inject.
type fault struct {
	name string
	// baseDuration is the minimum duration of the fault. The actual duration is random, between
	// baseDuration and twice that.
	baseDuration time.Duration
	// minNodes is the smallest number of nodes that the fault needs. needsOwnDisk is set if the
	// fault needs a separate file system for each node. Creating those file systems requires root.
	minNodes     int
	needsOwnDisk bool
	// needsRoot is set if the fault targets the commands of exec jobs. Agents run those commands
	// only when the suite runs as root.
	needsRoot bool
	// scalesWithLease is set if the fault's duration is proportional to the lease duration.
	// baseDuration is then the value for defaultLease.
	scalesWithLease bool
	inject          func(ctx context.Context, e *harness, r *rand.Rand, hold time.Duration) error
}

func allFaults() []fault {
	return slices.Concat(processFaults(), networkFaults(), diskFaults(), agentFaults(), leaseFaults(), clusterFaults(), stopFaults(), logFaults(), descriptorFaults())
}

// minDuration returns the shortest time that the fault must last. For some faults, this time is
// proportional to the lease duration.
func (f *fault) minDuration(lease time.Duration) time.Duration {
	if f.scalesWithLease {
		return time.Duration(float64(f.baseDuration) * lease.Seconds() / defaultLease.Seconds())
	}
	return f.baseDuration
}

// plannedFault is one entry in a run's fault plan.
type plannedFault struct {
	fault       fault
	duration    time.Duration
	delayBefore time.Duration
	seed        uint64
}

// planFaults returns enough faults to last for the whole fault phase. It uses each possible fault
// once, in random order, before repeating any.
func planFaults(o runOptions, possible []fault) []plannedFault {
	r := rand.New(rand.NewPCG(o.seed, 1))
	var out []plannedFault
	for total := time.Duration(0); total < o.faultPhaseDuration && len(possible) > 0; {
		for _, i := range r.Perm(len(possible)) {
			f := possible[i]
			p := plannedFault{
				fault:       f,
				duration:    f.minDuration(o.lease) + time.Duration(r.Int64N(int64(f.minDuration(o.lease))+1)),
				delayBefore: time.Duration(500+r.IntN(1500)) * time.Millisecond,
				seed:        r.Uint64(),
			}
			out = append(out, p)
			if total += p.duration + p.delayBefore + time.Second; total >= o.faultPhaseDuration {
				break
			}
		}
	}
	return out
}

// availableFaults returns the faults that this run can inject, and the skipped ones with the reason
// for each.
func availableFaults(o runOptions) (available []fault, skipped []string) {
	for _, f := range allFaults() {
		switch {
		case len(o.onlyFaults) > 0 && !slices.Contains(o.onlyFaults, f.name):
		case f.minNodes > o.nodeCount:
			skipped = append(skipped, fmt.Sprintf("%s (needs %d nodes)", f.name, f.minNodes))
		case f.needsOwnDisk && !inSandbox():
			skipped = append(skipped, f.name+" (needs root to mount a file system)")
		case f.name == "lease-change" && o.fixedLease:
			skipped = append(skipped, f.name+" (-lease fixes the lease)")
		case f.needsRoot && !inSandbox():
			skipped = append(skipped, f.name+" (needs root to run commands)")
		default:
			available = append(available, f)
		}
	}
	return available, skipped
}

func processFaults() []fault {
	return []fault{
		{name: "kill-leader", baseDuration: 300 * time.Millisecond, inject: func(ctx context.Context, h *harness, _ *rand.Rand, duration time.Duration) error {
			n, err := h.waitForLeader(ctx)
			if err != nil {
				return err
			}
			h.recordLeaderKill()
			h.killNode(n)
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "lease-change", baseDuration: 300 * time.Millisecond, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n, err := h.waitForLeader(ctx)
			if err != nil {
				return err
			}
			lease := []time.Duration{3 * time.Second, 6 * time.Second, 15 * time.Second}[r.IntN(3)]
			if err := h.cluster.applySettings(ctx, lease, 10*time.Second); err != nil {
				return err
			}
			// Kill the leader. The next leader must then work out from the replicated state alone
			// which leases the agents hold.
			h.recordLeaderKill()
			h.killNode(n)
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "kill-follower", baseDuration: time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n, err := h.randomFollower(ctx, r)
			if err != nil {
				return err
			}
			h.killNode(n)
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "kill-all", baseDuration: 300 * time.Millisecond, minNodes: 3, inject: func(ctx context.Context, h *harness, _ *rand.Rand, duration time.Duration) error {
			for _, n := range h.nodes {
				h.killNode(n)
			}
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "pause-leader", baseDuration: 2 * time.Second, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n, err := h.waitForLeader(ctx)
			if err != nil {
				return err
			}
			n.process().pause()
			defer n.process().resume()
			h.readFromPausedNode(ctx, n, duration)
			return nil
		}},
		{name: "pause-follower", baseDuration: time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n, err := h.randomFollower(ctx, r)
			if err != nil {
				return err
			}
			n.process().pause()
			defer n.process().resume()
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "clock-jump", baseDuration: 1500 * time.Millisecond, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n, err := h.waitForLeader(ctx)
			if err != nil {
				return err
			}
			// The other nodes outvote this one, so no invariant makes an exception for the jump.
			by := time.Duration(3+r.IntN(18)) * time.Second
			if r.IntN(3) == 0 {
				by = time.Duration(1+r.IntN(30)) * time.Minute
			}
			if r.IntN(2) == 0 {
				by = -by
			}
			return h.jumpClock(ctx, n, by, duration)
		}},
	}
}

// jumpClock shifts a node's clock and restores it after the given duration.
func (ha *harness) jumpClock(ctx context.Context, n *node, by, duration time.Duration) error {
	ha.logf("  shifting the clock of %s by %s", n.name, by)
	if err := n.setClockOffset(by); err != nil {
		return err
	}
	ctxutil.Sleep(ctx, duration)
	return n.setClockOffset(0)
}

// recordLeaderKill records the time at which a leader is killed.
func (ha *harness) recordLeaderKill() {
	ha.leaderKills = append(ha.leaderKills, leaderKill{monotonicNanos: monotonicNow(), wallTime: time.Now()})
}

// readFromPausedNode sends linearizable reads to a paused leader, so that the requests are already
// waiting when the node resumes. The node must then detect that it is no longer the leader.
func (ha *harness) readFromPausedNode(ctx context.Context, n *node, duration time.Duration) {
	ctxutil.Sleep(ctx, duration/2)
	ha.registerWorkload.mu.Lock()
	hot := slices.Clone(ha.registerWorkload.registers)
	ha.registerWorkload.mu.Unlock()
	hot = hot[max(0, len(hot)-8):]
	at := slices.Index(ha.nodes, n)
	for end := time.Now().Add(duration / 2); time.Now().Before(end); {
		for _, r := range hot {
			go ha.registerWorkload.readFromNode(ctx, r, at, 10+int(nextReaderID.Add(1)))
		}
		ctxutil.Sleep(ctx, 100*time.Millisecond)
	}
}

func networkFaults() []fault {
	cut := func(name string, duration time.Duration, nodes int, links func(h *harness, n *node) []directedLink, target func(ctx context.Context, h *harness, r *rand.Rand) (*node, error)) fault {
		return fault{name: name, baseDuration: duration, minNodes: nodes, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n, err := target(ctx, h, r)
			if err != nil {
				return err
			}
			h.net.block(links(h, n)...)
			ctxutil.Sleep(ctx, duration)
			return nil
		}}
	}
	leader := func(ctx context.Context, h *harness, _ *rand.Rand) (*node, error) { return h.waitForLeader(ctx) }
	follower := func(ctx context.Context, h *harness, r *rand.Rand) (*node, error) { return h.randomFollower(ctx, r) }
	fromNodes := func(h *harness, n *node) []directedLink { return linksBetween([]string{n.name}, h.otherNodeNames(n)) }
	allLinks := func(h *harness, n *node) []directedLink {
		all := append(h.otherNodeNames(n), clientsHostName)
		for _, p := range h.agents {
			all = append(all, p.config.ID)
		}
		return linksBetween([]string{n.name}, all)
	}
	outgoingLinks := func(h *harness, n *node) (out []directedLink) {
		for _, o := range h.otherNodeNames(n) {
			out = append(out, directedLink{n.name, o})
		}
		return out
	}
	incomingLinks := func(h *harness, n *node) (out []directedLink) {
		for _, o := range h.otherNodeNames(n) {
			out = append(out, directedLink{o, n.name})
		}
		return out
	}
	return []fault{
		cut("isolate-leader", 2*time.Second, 3, fromNodes, leader),
		cut("isolate-leader-wholly", 2*time.Second, 3, allLinks, leader),
		cut("isolate-follower", 2*time.Second, 3, fromNodes, follower),
		cut("mute-leader", 1500*time.Millisecond, 3, outgoingLinks, leader),
		cut("deaf-leader", 1500*time.Millisecond, 3, incomingLinks, leader),
		cut("mute-follower", 1500*time.Millisecond, 3, outgoingLinks, follower),
		cut("deaf-follower", 1500*time.Millisecond, 3, incomingLinks, follower),
		cut("cut-clients", 1500*time.Millisecond, 1, func(_ *harness, n *node) []directedLink {
			return linksBetween([]string{n.name}, []string{clientsHostName})
		}, leader),
		{name: "cut-one-link", baseDuration: 2 * time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			// The leader and one follower cannot reach each other, but both can reach the third
			// node.
			l, err := h.waitForLeader(ctx)
			if err != nil {
				return err
			}
			h.net.block(linksBetween([]string{l.name}, h.otherNodeNames(l)[:1])...)
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "shatter", baseDuration: 2 * time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, _ *rand.Rand, duration time.Duration) error {
			h.net.block(linksBetween(h.nodeNames(), h.nodeNames())...)
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "flap", baseDuration: 2 * time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; {
				n := h.nodes[r.IntN(len(h.nodes))]
				h.net.block(fromNodes(h, n)...)
				ctxutil.Sleep(ctx, time.Duration(100+r.IntN(400))*time.Millisecond)
				h.net.heal()
				ctxutil.Sleep(ctx, time.Duration(100+r.IntN(300))*time.Millisecond)
			}
			return nil
		}},
		{name: "cut-gossip", baseDuration: 3 * time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			// Block only UDP. Raft replication continues, and gossip failures must not cause an
			// election.
			n := h.nodes[r.IntN(len(h.nodes))]
			h.net.blockUDP(linksBetween([]string{n.name}, h.otherNodeNames(n))...)
			before, stall := h.watcher.highestTerm(), time.Duration(0)
			for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; {
				start := time.Now()
				ctxutil.Sleep(ctx, 20*time.Millisecond)
				stall = max(stall, time.Since(start))
			}
			// A new term is a violation only if the test machine itself did not stall. A stall
			// delays Raft's heartbeats, which can cause an election that has nothing to do with
			// gossip. The term is 0 until the watcher has polled a node.
			if after := h.watcher.highestTerm(); before != 0 && after != before && stall < 200*time.Millisecond {
				h.violations.add(0, "the term changed from %d to %d while only gossip was blocked", before, after)
			}
			return nil
		}},
		{name: "lose-answers", baseDuration: 1500 * time.Millisecond, inject: func(ctx context.Context, h *harness, _ *rand.Rand, duration time.Duration) error {
			for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; {
				for _, n := range h.nodes {
					h.net.resetOnData(directedLink{n.name, clientsHostName})
				}
				ctxutil.Sleep(ctx, 30*time.Millisecond)
				h.net.heal()
				ctxutil.Sleep(ctx, 100*time.Millisecond)
			}
			return nil
		}},
	}
}

// nodeOfAgent returns the node to which an agent is connected, or else the leader.
func (ha *harness) nodeOfAgent(ctx context.Context, p *agentProcess) (*node, error) {
	leader, err := ha.waitForLeader(ctx)
	if err != nil {
		return nil, err
	}

	if a, err := newClient(client.Config{Addr: leader.httpAddr}).Agents.Get(ctx, p.config.ID); err == nil {
		for _, n := range ha.nodes {
			if status, err := ha.cluster.fetchStatus(ctx, n); err == nil && status.Node == a.Node {
				return n, nil
			}
		}
	}
	return leader, nil
}

func agentFaults() []fault {
	pick := func(h *harness, r *rand.Rand) *agentProcess { return h.agents[r.IntN(len(h.agents))] }
	return []fault{
		{name: "agent-kill", baseDuration: time.Second, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			p := pick(h, r)
			p.process().kill()
			ctxutil.Sleep(ctx, duration)
			return p.start()
		}},
		{name: "agent-and-node-kill", baseDuration: time.Second, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			// The node dies first, so that neither process can deliver the output that it holds.
			p := pick(h, r)
			n, err := h.nodeOfAgent(ctx, p)
			if err != nil {
				return err
			}
			h.killNode(n)
			p.process().kill()
			ctxutil.Sleep(ctx, duration)
			return p.start()
		}},
		{name: "supervisor-kill", baseDuration: time.Second, needsRoot: true, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			h.killSupervisors(pick(h, r))
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "agent-pause", baseDuration: 5 * time.Second, scalesWithLease: true, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			// Pause the agent for longer than its lease, so that its jobs are dispatched again.
			p := pick(h, r)
			if inSandbox() {
				p = cmp.Or(h.startOverdueCommand(ctx, r), p)
			}
			p.pause()
			defer p.resume()
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "agent-cut", baseDuration: 4 * time.Second, scalesWithLease: true, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			// Isolate an agent from all nodes for longer than its lease. It must stop its own jobs.
			h.net.block(linksBetween([]string{pick(h, r).config.ID}, h.nodeNames())...)
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
		{name: "agent-reset", baseDuration: 2 * time.Second, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			// The agent reconnects repeatedly within its lease, and resends output that a node already has.
			links := linksBetween([]string{pick(h, r).config.ID}, h.nodeNames())
			for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; {
				h.net.resetOnData(links...)
				ctxutil.Sleep(ctx, 50*time.Millisecond)
				h.net.heal()
				ctxutil.Sleep(ctx, 250*time.Millisecond)
			}
			return nil
		}},
		{name: "agent-cut-from-one", baseDuration: 2 * time.Second, minNodes: 3, inject: func(ctx context.Context, h *harness, r *rand.Rand, duration time.Duration) error {
			n := h.nodes[r.IntN(len(h.nodes))]
			for _, p := range h.agents {
				h.net.block(linksBetween([]string{p.config.ID}, []string{n.name})...)
			}
			ctxutil.Sleep(ctx, duration)
			return nil
		}},
	}
}
