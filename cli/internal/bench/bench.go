package bench

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/trust"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// benchmark is one measurement.
type benchmark struct {
	cfg         Config
	client      *client.Client
	targetNodes []targetNode
	// queueName is that of all its jobs.
	queueName string
	startTime time.Time

	counters         *counters
	measuredInterval timeRange
	inflightLimiter  *inflightLimiter
	// The latencies run from the time a job is due until the submission is acknowledged, the handler
	// starts, and the result is recorded.
	ackLatency, handlerStartLatency, resultLatency *latencyHistogram

	sampler *metricsSampler
	// dial and sleep are replaced by tests.
	dial      func(context.Context, targetNode) (net.Conn, error)
	sleep     func(time.Duration)
	tlsConfig *tls.Config
	// agents are those that are connected; nil when none are.
	agents *agentPool
	// The CPU time of this process at the start and end of the measured interval.
	ownCPUTimeAtStart, ownCPUTimeAtEnd time.Duration
	sharedCallConns                    []*client.CallConn
	idleAgentCost                      *IdleAgentCost
	initialClusterState                clusterCountsSnapshot
	currentStage                       atomic.Pointer[progressStage]
}

// progressStage is what is going on.
type progressStage struct {
	name            string
	startOffset     time.Duration
	plannedDuration time.Duration
	// completedCount counts what the stage is about.
	completedCount func() int64
}

// ErrCountMismatch means that the cluster does not have what it has acknowledged to the
// measurement, or has more: the figures are worth nothing then.
var ErrCountMismatch = errors.New("the cluster's counts are not those of the measurement")

// cleanupTimeout bounds the check and the cleaning, also after Ctrl-C. What makes no
// progress ends earlier.
const cleanupTimeout = 10 * time.Minute

// Run does one measurement. When ctx ends, the report is about the time until then.
// The check and the cleaning take place nevertheless, and Run returns why ctx ended.
// The report is nil when nothing was measured. An error beside it means that the
// figures must not be trusted.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	b, err := newBenchmark(cfg)
	if err != nil {
		return nil, err
	}
	if b.initialClusterState, err = b.fetchClusterState(ctx); err != nil {
		return nil, err
	}
	if err := b.checkConnectionLimits(); err != nil {
		return nil, err
	}
	backgroundCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	defer background.Wait()
	defer end()
	background.Go(func() { b.reportProgress(backgroundCtx) })
	background.Go(func() { b.sampler.run(backgroundCtx, b.sampleInterval(), b.elapsed) })
	return b.measureAndVerify(ctx)
}

func newBenchmark(cfg Config) (*benchmark, error) {
	cfg, err := cfg.validateWithDefaults()
	if err != nil {
		return nil, err
	}
	tlsConfig, err := trust.Config{CAFile: cfg.CAFile, Pins: cfg.TLSPins}.TLS()
	if err != nil {
		return nil, err
	}
	b := &benchmark{
		cfg: cfg, startTime: time.Now(), queueName: "bench-" + strings.ToLower(rand.Text()[:8]),
		dial: newDialFunc(tlsConfig), sleep: sleepExactly,
		tlsConfig: tlsConfig, counters: newCounters(), inflightLimiter: newInflightLimiter(cfg.MaxJobsInFlight),
		ackLatency: newLatencyHistogram("request"), handlerStartLatency: newLatencyHistogram("start"), resultLatency: newLatencyHistogram("recorded"),
	}
	if b.client, err = client.New(client.Config{Addrs: cfg.Addrs, Token: cfg.Token, CAFile: cfg.CAFile, Pins: cfg.TLSPins, Insecure: cfg.Insecure, UserAgent: "orrery-bench"}); err != nil {
		return nil, err
	}
	for _, addr := range b.client.Addrs() {
		t, err := newTargetNode(addr)
		if err != nil {
			return nil, err
		}
		b.targetNodes = append(b.targetNodes, t)
	}
	b.sampler = newMetricsSampler(b.targetNodes, cfg.Token)
	b.sampler.httpClient.Transport = &http.Transport{TLSClientConfig: tlsConfig, ForceAttemptHTTP2: true}
	return b, nil
}

// elapsed is the clock of the measurement: monotonic, from its beginning.
func (b *benchmark) elapsed() time.Duration { return time.Since(b.startTime) }

// sampleInterval keeps the samples of a long run to a number that can be drawn.
func (b *benchmark) sampleInterval() time.Duration {
	// A sample costs a node with thousands of sockets as much as 100 heartbeats. And one of three nodes
	// keeps two cores busy for 20 ms: once a second, that would be the p99 of an idle cluster.
	if b.cfg.Mode == ModeIdleAgents || b.cfg.Mode == ModeLatency {
		return max(10*time.Second, b.cfg.Duration/300)
	}
	return max(time.Second, b.cfg.Duration/300)
}

// measureAndVerify does what the mode is about, and all that follows.
func (b *benchmark) measureAndVerify(ctx context.Context) (*Report, error) {
	var err error
	switch b.cfg.Mode {
	case ModeSubmit:
		err = b.measureSubmit(ctx)
	case ModeProcess:
		err = b.measureBacklogProcessing(ctx)
	case ModeEndToEnd, ModeLatency:
		err = b.measureEndToEnd(ctx)
	case ModeCalls:
		err = b.measureCalls(ctx)
	case ModeIdleAgents:
		err = b.measureIdleAgents(ctx)
	}
	measured := err == nil || b.measuredInterval.length() > 0 && b.measuredInterval.length() < unboundedDuration || b.idleAgentCost != nil
	rep := b.buildReport()
	rep.Interrupted = ctx.Err() != nil
	cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	verifyErr := b.verifyCounts(cleanupCtx, rep, err == nil)
	after, fetchErr := b.fetchClusterState(cleanupCtx)
	cleanupErr := b.drainQueueAndDisconnect(cleanupCtx)
	if fetchErr == nil {
		rep.Caveats = append(rep.Caveats, b.initialClusterState.interferenceNotes(after, b.queueName)...)
	}
	if ctx.Err() != nil {
		// That what was interrupted is incomplete is not worth telling.
		err = context.Cause(ctx)
	}
	if err = errors.Join(err, verifyErr, cleanupErr); !measured {
		return nil, err
	}
	return rep, err
}

// measureSubmit measures submissions alone.
func (b *benchmark) measureSubmit(ctx context.Context) error {
	b.setStage("submitting", b.loadDuration(), b.counters.ackedJobs.Load)
	return b.generateLoad(ctx)
}

// measureBacklogProcessing measures how fast jobs are executed that wait already.
func (b *benchmark) measureBacklogProcessing(ctx context.Context) error {
	if err := b.client.PauseQueue(ctx, b.queueName, "a benchmark fills it"); err != nil {
		return err
	}
	b.setStage("filling the queue", 0, b.counters.ackedJobs.Load)
	err := b.generateLoad(ctx)
	b.measuredInterval.set(0, 0) // what is measured has not begun
	if err != nil {
		return err
	}
	if err := b.connectConfiguredAgents(ctx); err != nil {
		return err
	}
	b.setStage("executing", 0, b.finishedJobCount)
	b.counters.measuredRecordedResults.Store(0)
	start := b.elapsed()
	b.measuredInterval.set(start, start+unboundedDuration)
	b.sampleAtIntervalBoundary(ctx, true)
	if err := b.client.ResumeQueue(ctx, b.queueName); err != nil {
		return err
	}
	err = b.waitForResults(ctx)
	b.endMeasurement(ctx, max(b.lastResultOffset(), start))
	return err
}

// measureEndToEnd measures submitting and executing at the same time; with one job at a time
// it measures the latency.
func (b *benchmark) measureEndToEnd(ctx context.Context) error {
	if err := b.connectConfiguredAgents(ctx); err != nil {
		return err
	}
	b.setStage("submitting and executing", b.loadDuration(), b.finishedJobCount)
	if err := b.generateLoad(ctx); err != nil {
		return err
	}
	b.setStage("executing the rest", 0, b.finishedJobCount)
	err := b.waitForResults(ctx)
	if b.measuresUntilLastResult() {
		b.endMeasurement(ctx, b.lastResultOffset())
	}
	return err
}

// lastResultOffset is when the newest result was recorded.
func (b *benchmark) lastResultOffset() time.Duration {
	return time.Duration(b.counters.lastResultOffsetNanos.Load())
}

// connectConfiguredAgents connects the agents of the measurement.
func (b *benchmark) connectConfiguredAgents(ctx context.Context) (err error) {
	b.setStage("connecting agents", 0, func() int64 { return 0 })
	b.agents, err = b.connectAgents(ctx, agentPoolConfig{agentCount: b.cfg.AgentCount, slotsPerAgent: b.cfg.SlotsPerAgent, queue: b.queueName, idPrefix: b.queueName, connectConcurrency: 16})
	return err
}

// loadDuration is how long load takes; zero when that is not known.
func (b *benchmark) loadDuration() time.Duration {
	if b.cfg.TotalJobs > 0 {
		return 0
	}
	return b.cfg.Warmup + b.cfg.Duration
}

// sampleAtIntervalBoundary notes where the nodes and this process stand at an end of the measured time.
func (b *benchmark) sampleAtIntervalBoundary(ctx context.Context, isStart bool) {
	samples := b.sampler.sampleAll(context.WithoutCancel(ctx), b.elapsed)
	for i, n := range b.sampler.nodes {
		n.setBoundarySample(samples[i], isStart)
	}
	if isStart {
		b.ownCPUTimeAtStart = cpuTime()
	} else {
		b.ownCPUTimeAtEnd = cpuTime()
	}
}

// setStage says what is going on.
func (b *benchmark) setStage(name string, of time.Duration, done func() int64) {
	b.currentStage.Store(&progressStage{name: name, startOffset: b.elapsed(), plannedDuration: of, completedCount: done})
}

// reportProgress calls Config.OnProgress until ctx ends.
func (b *benchmark) reportProgress(ctx context.Context) {
	if b.cfg.OnProgress == nil {
		return
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var last *progressStage
	var done int64
	var at time.Duration
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		s := b.currentStage.Load()
		if s == nil {
			continue
		}
		if s != last {
			last, done, at = s, 0, s.startOffset
		}
		now, n := b.elapsed(), s.completedCount()
		p := Progress{Stage: s.name, StageElapsed: now - s.startOffset, StageDuration: s.plannedDuration, CompletedCount: n}
		p.CompletedPerSecond = float64(n-done) / max(now-at, time.Millisecond).Seconds()
		done, at = n, now
		_, p.ErrorCount = b.counters.errorCounts()
		main := b.ackLatency
		if b.cfg.executesJobs() {
			main = b.handlerStartLatency
			p.OutstandingJobs = b.counters.ackedJobs.Load() - b.finishedJobCount()
		}
		p.P99Millis = main.summary().P99Millis
		b.cfg.OnProgress(p)
	}
}

// unlistedNodesNote is the sentence about nodes that were not named.
func unlistedNodesNote(named, servers int) string {
	return fmt.Sprintf("the cluster has %d servers, and %d of them were named: what the others use is not in the figures", servers, named)
}
