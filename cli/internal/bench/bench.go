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

// benchmark holds the state of one benchmark run.
type benchmark struct {
	cfg         Config
	client      *client.Client
	targetNodes []targetNode
	// queueName is the queue that is created for the benchmark's jobs.
	queueName string
	startTime time.Time

	counters         *counters
	measuredInterval timeRange
	inflightLimiter  *inflightLimiter
	// All three latencies are measured from the time at which a job was scheduled to be submitted.
	// They end at different points:
	//   - ackLatency ends when the submission is acknowledged.
	//   - handlerStartLatency ends when the handler starts.
	//   - resultLatency ends when the result is recorded.
	ackLatency, handlerStartLatency, resultLatency *latencyHistogram

	sampler *metricsSampler
	// Tests replace the dial and sleep functions with fakes.
	dial      func(context.Context, targetNode) (net.Conn, error)
	sleep     func(time.Duration)
	tlsConfig *tls.Config
	// agents is nil until the agents are connected.
	agents *agentPool
	// These fields hold the CPU time that this process had used at the start and at the end of the
	// measured interval.
	ownCPUTimeAtStart, ownCPUTimeAtEnd time.Duration
	idleAgentCost                      *IdleAgentCost
	initialClusterState                clusterCountsSnapshot
	currentStage                       atomic.Pointer[progressStage]
}

// progressStage describes the current stage of a benchmark for progress reports.
type progressStage struct {
	name            string
	startOffset     time.Duration
	plannedDuration time.Duration
	// completedCount returns the number of jobs or agents that the stage has processed.
	completedCount func() int64
}

// ErrCountMismatch means that the cluster's job counts differ from the benchmark's own counts, so
// the results are invalid.
var ErrCountMismatch = errors.New("the cluster's job counts do not match the benchmark's")

// verifyAndCleanupTimeout limits the total time for verification and cleanup, which run even after Ctrl-C.
// Cleanup fails earlier if it makes no progress for jobStallTimeout.
const verifyAndCleanupTimeout = 10 * time.Minute

// Run runs a benchmark and returns its report. The report is nil if nothing was measured.
//
// If ctx is cancelled, Run still verifies the counts and cleans up. It then returns the context's
// cause, together with a report that covers the time before the cancellation.
//
// If Run returns a report together with any other error, the numbers in the report are unreliable.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	b, err := newBenchmark(cfg)
	if err != nil {
		return nil, err
	}
	return b.run(ctx)
}

func (b *benchmark) run(ctx context.Context) (_ *Report, err error) {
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
		dial: cfg.newDialFunc(tlsConfig), sleep: sleepExactly,
		tlsConfig: tlsConfig, counters: newCounters(), inflightLimiter: newInflightLimiter(cfg.MaxJobsInFlight),
		ackLatency: newLatencyHistogram("request"), handlerStartLatency: newLatencyHistogram("start"), resultLatency: newLatencyHistogram("recorded"),
	}
	if b.client, err = client.New(client.Config{Addrs: cfg.Addrs, Dial: cfg.Dial, Token: cfg.Token, CAFile: cfg.CAFile, Pins: cfg.TLSPins, Insecure: cfg.Insecure, UserAgent: "orrery-bench"}); err != nil {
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
	// This transport adds HTTP/2 to its TLS configuration, which the agents' transport cannot use.
	b.sampler.httpClient.Transport = &http.Transport{DialContext: cfg.Dial, TLSClientConfig: tlsConfig.Clone(), ForceAttemptHTTP2: true}
	return b, nil
}

// elapsed returns the monotonic time since the benchmark started. All offsets in this package use
// this clock.
func (b *benchmark) elapsed() time.Duration { return time.Since(b.startTime) }

// sampleInterval returns the time between metrics samples. The interval grows with the benchmark's
// duration, so that a long benchmark takes only about 300 samples. That is few enough to plot.
func (b *benchmark) sampleInterval() time.Duration {
	// Sample less often in these two modes, because the cost of sampling would distort their
	// results:
	//   - ModeIdleAgents: on a node with thousands of sockets, one sample costs as much as 100
	//     heartbeats.
	//   - ModeLatency: sampling three nodes keeps two cores busy for 20 ms. One sample per second
	//     would therefore dominate the p99 latency of an idle cluster.
	if b.cfg.Mode == ModeIdleAgents || b.cfg.Mode == ModeLatency {
		return max(10*time.Second, b.cfg.Duration/300)
	}
	return max(time.Second, b.cfg.Duration/300)
}

// measureAndVerify runs the measurement for the configured mode, verifies the counts and cleans up.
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
	cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), verifyAndCleanupTimeout)
	defer cancel()
	verifyErr := b.verifyCounts(cleanupCtx, rep, err == nil)
	after, fetchErr := b.fetchClusterState(cleanupCtx)
	cleanupErr := b.drainQueueAndDisconnect(cleanupCtx)
	if fetchErr == nil {
		rep.Caveats = append(rep.Caveats, b.initialClusterState.interferenceNotes(after, b.queueName)...)
	}
	if ctx.Err() != nil {
		// Errors caused by the interruption are expected, so report only the interruption.
		err = context.Cause(ctx)
	}
	if err = errors.Join(err, verifyErr, cleanupErr); !measured {
		return nil, err
	}
	return rep, err
}

// measureSubmit measures submission throughput without executing the jobs.
func (b *benchmark) measureSubmit(ctx context.Context) error {
	b.setStage("submitting", b.loadDuration(), b.counters.ackedJobs.Load)
	return b.generateLoad(ctx)
}

// measureBacklogProcessing fills a paused queue and then measures how fast agents drain it.
func (b *benchmark) measureBacklogProcessing(ctx context.Context) error {
	if err := b.client.PauseQueue(ctx, b.queueName, "paused while orrery bench fills it"); err != nil {
		return err
	}
	b.setStage("filling the queue", 0, b.counters.ackedJobs.Load)
	err := b.generateLoad(ctx)
	b.measuredInterval.set(0, 0) // filling the queue is not measured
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

// measureEndToEnd submits and executes jobs concurrently. It implements both ModeEndToEnd and
// ModeLatency. By default, ModeLatency keeps only one job in flight.
func (b *benchmark) measureEndToEnd(ctx context.Context) error {
	if err := b.connectConfiguredAgents(ctx); err != nil {
		return err
	}
	b.setStage("submitting and executing", b.loadDuration(), b.finishedJobCount)
	if err := b.generateLoad(ctx); err != nil {
		return err
	}
	b.setStage("executing the remaining jobs", 0, b.finishedJobCount)
	err := b.waitForResults(ctx)
	if b.measuresUntilLastResult() {
		b.endMeasurement(ctx, b.lastResultOffset())
	}
	return err
}

// lastResultOffset returns the time at which the latest result was recorded.
func (b *benchmark) lastResultOffset() time.Duration {
	return time.Duration(b.counters.lastResultOffsetNanos.Load())
}

func (b *benchmark) connectConfiguredAgents(ctx context.Context) (err error) {
	b.setStage("connecting agents", 0, func() int64 { return 0 })
	b.agents, err = b.connectAgents(ctx, agentPoolConfig{agentCount: b.cfg.AgentCount, slotsPerAgent: b.cfg.SlotsPerAgent, queue: b.queueName, idPrefix: b.queueName, connectConcurrency: 16})
	return err
}

// loadDuration returns how long the benchmark generates load. It returns zero if the benchmark
// submits a fixed number of jobs, because the duration is then unknown.
func (b *benchmark) loadDuration() time.Duration {
	if b.cfg.TotalJobs > 0 {
		return 0
	}
	return b.cfg.Warmup + b.cfg.Duration
}

// sampleAtIntervalBoundary records the nodes' metrics and this process's CPU time at the start or
// end of the measured interval.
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

// setStage sets the stage that progress reports show.
func (b *benchmark) setStage(name string, of time.Duration, done func() int64) {
	b.currentStage.Store(&progressStage{name: name, startOffset: b.elapsed(), plannedDuration: of, completedCount: done})
}

// reportProgress calls Config.OnProgress once per second until ctx is done.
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

// unlistedNodesNote returns a note for the benchmark report. The note warns that the resource usage
// is incomplete, because the user did not give the address of every node.
func unlistedNodesNote(named, servers int) string {
	return fmt.Sprintf("the cluster has %d nodes, but addresses were given for only %d; the resource usage of the others is not included", servers, named)
}
