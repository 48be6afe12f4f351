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
	cfg     Config
	client  *client.Client
	targets []targetNode
	// queue is that of all its jobs.
	queue     string
	startTime time.Time

	counters         *counters
	measuredInterval timeRange
	inflight         *inflightLimiter
	// The latencies run from the time a job is due until the submission is acknowledged, the handler
	// starts, and the result is recorded.
	requestLatency, startLatency, resultLatency *latencyHistogram

	sampler *metricsSampler
	// dial and sleep are replaced by tests.
	dial      func(context.Context, targetNode) (net.Conn, error)
	sleep     func(time.Duration)
	tlsConfig *tls.Config
	// agents are those that are connected; nil when none are.
	agents *agentPool
	// cpu is what this process used between the marks.
	cpuAtStart, cpuAtEnd time.Duration
	callConns            []*client.CallConn // that callers share
	idleAgentCost        *IdleAgentCost
	initialState         clusterState
	stage                atomic.Pointer[stage]
}

// stage is what is going on.
type stage struct {
	name     string
	start    time.Duration
	duration time.Duration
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
	r, err := newBenchmark(cfg)
	if err != nil {
		return nil, err
	}
	if r.initialState, err = r.fetchClusterState(ctx); err != nil {
		return nil, err
	}
	if err := r.checkFileLimits(); err != nil {
		return nil, err
	}
	backgroundCtx, end := context.WithCancel(context.WithoutCancel(ctx))
	var background sync.WaitGroup
	defer background.Wait()
	defer end()
	background.Go(func() { r.reportProgress(backgroundCtx) })
	background.Go(func() { r.sampler.run(backgroundCtx, r.sampleInterval(), r.elapsed) })
	return r.measure(ctx)
}

func newBenchmark(cfg Config) (*benchmark, error) {
	cfg, err := cfg.validateWithDefaults()
	if err != nil {
		return nil, err
	}
	tlsConfig, err := trust.Config{CAFile: cfg.CAFile, Pins: cfg.Pins}.TLS()
	if err != nil {
		return nil, err
	}
	r := &benchmark{
		cfg: cfg, startTime: time.Now(), queue: "bench-" + strings.ToLower(rand.Text()[:8]),
		dial: newDialFunc(tlsConfig), sleep: sleepExactly,
		tlsConfig: tlsConfig, counters: newCounters(), inflight: newInflightLimiter(cfg.MaxInFlight),
		requestLatency: newLatencyHistogram("request"), startLatency: newLatencyHistogram("start"), resultLatency: newLatencyHistogram("recorded"),
	}
	if r.client, err = client.New(client.Config{Addrs: cfg.Addrs, Token: cfg.Token, CAFile: cfg.CAFile, Pins: cfg.Pins, Insecure: cfg.Insecure, UserAgent: "orrery-bench"}); err != nil {
		return nil, err
	}
	for _, addr := range r.client.Addrs() {
		t, err := newTarget(addr)
		if err != nil {
			return nil, err
		}
		r.targets = append(r.targets, t)
	}
	r.sampler = newMetricsSampler(r.targets, cfg.Token)
	r.sampler.httpClient.Transport = &http.Transport{TLSClientConfig: tlsConfig, ForceAttemptHTTP2: true}
	return r, nil
}

// elapsed is the clock of the measurement: monotonic, from its beginning.
func (r *benchmark) elapsed() time.Duration { return time.Since(r.startTime) }

// sampleInterval keeps the samples of a long run to a number that can be drawn.
func (r *benchmark) sampleInterval() time.Duration {
	// A sample costs a node with thousands of sockets as much as 100 heartbeats. And one of three nodes
	// keeps two cores busy for 20 ms: once a second, that would be the p99 of an idle cluster.
	if r.cfg.Mode == IdleAgents || r.cfg.Mode == Latency {
		return max(10*time.Second, r.cfg.Duration/300)
	}
	return max(time.Second, r.cfg.Duration/300)
}

// measure does what the mode is about, and all that follows.
func (r *benchmark) measure(ctx context.Context) (*Report, error) {
	var err error
	switch r.cfg.Mode {
	case Submit:
		err = r.measureSubmit(ctx)
	case Process:
		err = r.measureProcess(ctx)
	case EndToEnd, Latency:
		err = r.measureEndToEnd(ctx)
	case Calls:
		err = r.measureCalls(ctx)
	case IdleAgents:
		err = r.measureIdleAgents(ctx)
	}
	measured := err == nil || r.measuredInterval.length() > 0 && r.measuredInterval.length() < unboundedDuration || r.idleAgentCost != nil
	rep := r.buildReport()
	rep.Interrupted = ctx.Err() != nil
	cleanupCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	verifyErr := r.verifyCounts(cleanupCtx, rep, err == nil)
	after, fetchErr := r.fetchClusterState(cleanupCtx)
	cleanupErr := r.cleanup(cleanupCtx)
	if fetchErr == nil {
		rep.Notes = append(rep.Notes, r.initialState.interferenceNotes(after, r.queue)...)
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
func (r *benchmark) measureSubmit(ctx context.Context) error {
	r.setStage("submitting", r.loadDuration(), r.counters.ackedJobs.Load)
	return r.generateLoad(ctx)
}

// measureProcess measures how fast jobs are executed that wait already.
func (r *benchmark) measureProcess(ctx context.Context) error {
	if err := r.client.PauseQueue(ctx, r.queue, "a benchmark fills it"); err != nil {
		return err
	}
	r.setStage("filling the queue", 0, r.counters.ackedJobs.Load)
	err := r.generateLoad(ctx)
	r.measuredInterval.set(0, 0) // what is measured has not begun
	if err != nil {
		return err
	}
	if err := r.connectConfiguredAgents(ctx); err != nil {
		return err
	}
	r.setStage("executing", 0, r.finishedJobCount)
	r.counters.measuredRecorded.Store(0)
	start := r.elapsed()
	r.measuredInterval.set(start, start+unboundedDuration)
	r.sampleBoundary(ctx, true)
	if err := r.client.ResumeQueue(ctx, r.queue); err != nil {
		return err
	}
	err = r.waitForResults(ctx)
	r.endMeasurement(ctx, max(r.lastResultTime(), start))
	return err
}

// measureEndToEnd measures submitting and executing at the same time; with one job at a time
// it measures the latency.
func (r *benchmark) measureEndToEnd(ctx context.Context) error {
	if err := r.connectConfiguredAgents(ctx); err != nil {
		return err
	}
	r.setStage("submitting and executing", r.loadDuration(), r.finishedJobCount)
	if err := r.generateLoad(ctx); err != nil {
		return err
	}
	r.setStage("executing the rest", 0, r.finishedJobCount)
	err := r.waitForResults(ctx)
	if r.measuresUntilLastResult() {
		r.endMeasurement(ctx, r.lastResultTime())
	}
	return err
}

// lastResultTime is when the newest result was recorded.
func (r *benchmark) lastResultTime() time.Duration {
	return time.Duration(r.counters.lastResultTime.Load())
}

// connectConfiguredAgents connects the agents of the measurement.
func (r *benchmark) connectConfiguredAgents(ctx context.Context) (err error) {
	r.setStage("connecting agents", 0, func() int64 { return 0 })
	r.agents, err = r.connectAgents(ctx, agentPoolConfig{agentCount: r.cfg.Agents, slots: r.cfg.Slots, queue: r.queue, idPrefix: r.queue, connectConcurrency: 16})
	return err
}

// loadDuration is how long load takes; zero when that is not known.
func (r *benchmark) loadDuration() time.Duration {
	if r.cfg.Jobs > 0 {
		return 0
	}
	return r.cfg.Warmup + r.cfg.Duration
}

// sampleBoundary notes where the nodes and this process stand at an end of the measured time.
func (r *benchmark) sampleBoundary(ctx context.Context, isStart bool) {
	samples := r.sampler.sampleAll(context.WithoutCancel(ctx), r.elapsed)
	for i, n := range r.sampler.nodes {
		n.setBoundary(samples[i], isStart)
	}
	if isStart {
		r.cpuAtStart = cpuTime()
	} else {
		r.cpuAtEnd = cpuTime()
	}
}

// setStage says what is going on.
func (r *benchmark) setStage(name string, of time.Duration, done func() int64) {
	r.stage.Store(&stage{name: name, start: r.elapsed(), duration: of, completedCount: done})
}

// reportProgress calls Config.Progress until ctx ends.
func (r *benchmark) reportProgress(ctx context.Context) {
	if r.cfg.OnProgress == nil {
		return
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	var last *stage
	var done int64
	var at time.Duration
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		s := r.stage.Load()
		if s == nil {
			continue
		}
		if s != last {
			last, done, at = s, 0, s.start
		}
		now, n := r.elapsed(), s.completedCount()
		p := Progress{Stage: s.name, Elapsed: now - s.start, Duration: s.duration, Done: n}
		p.Rate = float64(n-done) / max(now-at, time.Millisecond).Seconds()
		done, at = n, now
		_, p.Errors = r.counters.errorCounts()
		main := r.requestLatency
		if r.cfg.executesJobs() {
			main = r.startLatency
			p.OutstandingJobs = r.counters.ackedJobs.Load() - r.finishedJobCount()
		}
		p.P99 = main.summary().P99
		r.cfg.OnProgress(p)
	}
}

// unlistedNodesNote is the sentence about nodes that were not named.
func unlistedNodesNote(named, servers int) string {
	return fmt.Sprintf("the cluster has %d servers, and %d of them were named: what the others use is not in the figures", servers, named)
}
