package bench

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/ctxutil"
)

// measureIdleAgents connects agents and holds them.
func (b *benchmark) measureIdleAgents(ctx context.Context) error {
	start := b.elapsed()
	b.measuredInterval.set(start, start+unboundedDuration)
	b.sampleAtIntervalBoundary(ctx, true)
	idle := &IdleAgentCost{AgentCount: b.cfg.AgentCount}
	all, err := b.connectAgents(ctx, agentPoolConfig{
		agentCount: b.cfg.AgentCount, slotsPerAgent: b.cfg.SlotsPerAgent, queue: b.queueName, idPrefix: b.queueName, connectConcurrency: b.cfg.Connections,
	})
	if err != nil {
		return err
	}
	b.agents = all
	idle.ConnectSeconds = (b.elapsed() - start).Seconds()
	idle.ConnectsPerSecond = float64(b.cfg.AgentCount) / max(idle.ConnectSeconds, 1e-9)
	b.setStage("holding the agents", b.cfg.Duration, all.connectedCount.Load)
	connected := b.sampler.sampleAll(ctx, b.elapsed)
	held := b.elapsed()
	ctxutil.Sleep(ctx, b.cfg.Duration)
	b.measuredInterval.endNoLaterThan(b.elapsed())
	b.sampleAtIntervalBoundary(ctx, false)
	seconds := (b.elapsed() - held).Seconds()
	var rssGrowth, heap, fds, goroutines int64
	var cpu float64
	for i, n := range b.sampler.nodes {
		idle.SessionsAtEnd += n.endSample.AgentSessions
		idle.AgentMessageCount += n.endSample.agentMessagesReceived - connected[i].agentMessagesReceived
		cpu += n.endSample.CPUSeconds - connected[i].CPUSeconds
		rssGrowth += n.endSample.RSS - n.startSample.RSS
		heap += n.endSample.HeapBytes - n.startSample.HeapBytes
		fds += n.endSample.OpenFDs - n.startSample.OpenFDs
		goroutines += n.endSample.Goroutines - n.startSample.Goroutines
	}
	each := float64(max(b.cfg.AgentCount, 1))
	idle.LostConnections = all.lostConnections.Load()
	idle.RSSBytesPerAgent, idle.HeapBytesPerAgent = float64(rssGrowth)/each, float64(heap)/each
	idle.FDsPerAgent, idle.GoroutinesPerAgent = float64(fds)/each, float64(goroutines)/each
	idle.NodeCPUCoresUsed = cpu / max(seconds, 1e-9)
	idle.MessagesPerAgentPerSecond = float64(idle.AgentMessageCount) / each / max(seconds, 1e-9)
	b.idleAgentCost = idle
	if err := all.lostConnectionsError(); err != nil && ctx.Err() == nil {
		return err
	}
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return nil
}

// reservedFDs is what a process needs besides connections.
const reservedFDs = 64

// checkConnectionLimits says before anything is done whether as many connections can be open
// as are wanted: here, on each node, and between two addresses.
func (b *benchmark) checkConnectionLimits() error {
	want := b.cfg.Connections + reservedFDs
	if b.cfg.Mode != ModeSubmit {
		want += b.cfg.AgentCount
	}
	if limit := maxOpenFiles(); limit > 0 && uint64(want) > limit {
		return fmt.Errorf("%d connections need more open files than this process may have, which is %d; raise the limit (`ulimit -n %d`, as root or in limits.conf), or use fewer",
			want-reservedFDs, limit, want)
	}
	each := (want + len(b.targetNodes) - 1) / len(b.targetNodes)
	if ports := ephemeralPortCount(); ports > 0 && each > ports {
		return fmt.Errorf("%d connections to one address need more ports than this machine has for them, which is %d; name more nodes, or widen net.ipv4.ip_local_port_range", each, ports)
	}
	for _, n := range b.sampler.nodes {
		n.mu.Lock()
		s := n.samples[len(n.samples)-1]
		n.mu.Unlock()
		if s.maxFDs > 0 && int64(each) > s.maxFDs-s.OpenFDs {
			return fmt.Errorf("%s may open %d files and has %d open, too few for %d connections more; raise the limit of that process (LimitNOFILE= of systemd, `ulimit -n`), or use fewer",
				n.target.baseURL, s.maxFDs, s.OpenFDs, each)
		}
	}
	return nil
}

// ephemeralPortCount is how many connections this machine can have to one address; zero when
// that is not known.
func ephemeralPortCount() int {
	b, err := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	if err != nil {
		return 0
	}
	var low, high int
	if _, err := fmt.Sscan(strings.TrimSpace(string(b)), &low, &high); err != nil {
		return 0
	}
	return high - low + 1
}

// jobCountPollInterval is for how long a change may take to be seen.
const jobCountPollInterval = 100 * time.Millisecond
