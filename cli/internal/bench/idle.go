package bench

import (
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/orrery-io/orrery/internal/ctxutil"
)

// measureIdleAgents connects agents, leaves them idle for the configured duration, and measures
// their cost on the nodes.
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
	b.setStage("keeping agents idle", b.cfg.Duration, all.connectedCount.Load)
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

// reservedFDs is the number of file descriptors that a process needs for purposes other than
// connections.
const reservedFDs = 64

// checkConnectionLimits returns an error if the benchmark's connections would exceed any of these
// limits:
//   - the open file limit of this process
//   - the number of ephemeral ports
//   - the open file limit of a node
func (b *benchmark) checkConnectionLimits() error {
	want := b.cfg.Connections + reservedFDs
	if b.cfg.Mode != ModeSubmit {
		want += b.cfg.AgentCount
	}
	if limit := maxOpenFiles(); limit > 0 && uint64(want) > limit {
		return fmt.Errorf("%d connections would exceed this process's limit of %d open files; "+
			"raise the limit (`ulimit -n %d`, as root or in limits.conf) or use fewer connections",
			want-reservedFDs, limit, want)
	}
	each := (want + len(b.targetNodes) - 1) / len(b.targetNodes)
	if ports := ephemeralPortCount(); ports > 0 && each > ports {
		return fmt.Errorf("%d connections to one address would exceed this machine's %d ephemeral ports; "+
			"specify more nodes or widen net.ipv4.ip_local_port_range", each, ports)
	}
	for _, n := range b.sampler.nodes {
		n.mu.Lock()
		s := n.samples[len(n.samples)-1]
		n.mu.Unlock()
		if s.maxFDs > 0 && int64(each) > s.maxFDs-s.OpenFDs {
			return fmt.Errorf("%s has a limit of %d open files and is using %d, so it cannot accept %d more connections; "+
				"raise the node's limit (LimitNOFILE= in systemd, or `ulimit -n`) or use fewer connections",
				n.target.baseURL, s.maxFDs, s.OpenFDs, each)
		}
	}
	return nil
}

// ephemeralPortCount returns the size of the ephemeral port range, which limits the number of
// connections to one address. It returns zero if the range is unknown.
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

// jobCountPollInterval is the time between requests for the queue's job counts.
const jobCountPollInterval = 100 * time.Millisecond
