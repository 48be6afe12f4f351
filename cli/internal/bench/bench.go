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
	api     *client.Client
	targets []target
	// queue is that of all its jobs.
	queue     string
	startTime time.Time

	counters *counters
	interval timeRange
	inflight *inflightLimiter
	// The latencies run from the time a job is due until the submission is acknowledged, the handler
	// starts, and the result is recorded.
	requestLatency, startLatency, resultLatency *latencyHistogram

	sampler *metricsSampler
	// dial and sleep are replaced by tests.
	dial      func(context.Context, target) (net.Conn, error)
	sleep     func(time.Duration)
	tlsConfig *tls.Config
	// agents are those that are connected; nil when none are.
	agents *agentPool
	// cpu is what this process used between the marks.
	cpuBegin, cpuEnd time.Duration
	callConns        []*client.CallConn // that callers share
	idle             *IdleAgentCost
	initialState     clusterState
	stage            atomic.Pointer[stage]
}

// stage is what is going on.
type stage struct {
	name     string
	start    time.Duration
	duration time.Duration
	// completed counts what the stage is about.
	completed func() int64
}

// ErrMismatch means that the cluster does not have what it has acknowledged to the
// measurement, or has more: the figures are worth nothing then.
var ErrMismatch = errors.New("the cluster's counts are not those of the measurement")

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
	life, end := context.WithCancel(context.WithoutCancel(ctx))
	var beside sync.WaitGroup
	defer beside.Wait()
	defer end()
	beside.Go(func() { r.reportProgress(life) })
	beside.Go(func() { r.sampler.run(life, r.sampleInterval(), r.now) })
	return r.measure(ctx)
}

func newBenchmark(cfg Config) (*benchmark, error) {
	cfg, err := cfg.withDefaults()
	if err != nil {
		return nil, err
	}
	secure, err := trust.Config{CAFile: cfg.CAFile, Pins: cfg.Pins}.TLS()
	if err != nil {
		return nil, err
	}
	r := &benchmark{
		cfg: cfg, startTime: time.Now(), queue: "bench-" + strings.ToLower(rand.Text()[:8]),
		dial: dialer(secure), sleep: sleepExactly,
		tlsConfig: secure, counters: newCounters(), inflight: newInflightLimiter(cfg.InFlight),
		requestLatency: newLatencyHistogram("request"), startLatency: newLatencyHistogram("start"), resultLatency: newLatencyHistogram("recorded"),
	}
	if r.api, err = client.New(client.Config{Addrs: cfg.Addrs, Token: cfg.Token, CAFile: cfg.CAFile, Pins: cfg.Pins, Insecure: cfg.Insecure, UserAgent: "orrery-bench"}); err != nil {
		return nil, err
	}
	for _, addr := range r.api.Addrs() {
		t, err := newTarget(addr)
		if err != nil {
			return nil, err
		}
		r.targets = append(r.targets, t)
	}
	r.sampler = newMetricsSampler(r.targets, cfg.Token)
	r.sampler.http.Transport = &http.Transport{TLSClientConfig: secure, ForceAttemptHTTP2: true}
	return r, nil
}

// now is the clock of the measurement: monotonic, from its beginning.
func (r *benchmark) now() time.Duration { return time.Since(r.startTime) }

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
	measured := err == nil || r.interval.length() > 0 && r.interval.length() < unboundedDuration || r.idle != nil
	rep := r.report()
	rep.Interrupted = ctx.Err() != nil
	tidy, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	checked := r.verifyCounts(tidy, rep, err == nil)
	after, surveyed := r.fetchClusterState(tidy)
	cleaned := r.cleanup(tidy)
	if surveyed == nil {
		rep.Notes = append(rep.Notes, r.initialState.interferenceNotes(after, r.queue)...)
	}
	if ctx.Err() != nil {
		// That what was interrupted is incomplete is not worth telling.
		err = context.Cause(ctx)
	}
	if err = errors.Join(err, checked, cleaned); !measured {
		return nil, err
	}
	return rep, err
}

// measureSubmit measures submissions alone.
func (r *benchmark) measureSubmit(ctx context.Context) error {
	r.setStage("submitting", r.loadDuration(), r.counters.acked.Load)
	return r.generateLoad(ctx)
}

// measureProcess measures how fast jobs are executed that wait already.
func (r *benchmark) measureProcess(ctx context.Context) error {
	if err := r.api.PauseQueue(ctx, r.queue, "a benchmark fills it"); err != nil {
		return err
	}
	r.setStage("filling the queue", 0, r.counters.acked.Load)
	err := r.generateLoad(ctx)
	r.interval.set(0, 0) // what is measured has not begun
	if err != nil {
		return err
	}
	if err := r.connectAll(ctx); err != nil {
		return err
	}
	r.setStage("executing", 0, r.finishedJobs)
	r.counters.measuredRecorded.Store(0)
	begin := r.now()
	r.interval.set(begin, begin+unboundedDuration)
	r.sampleBoundary(ctx, true)
	if err := r.api.ResumeQueue(ctx, r.queue); err != nil {
		return err
	}
	err = r.waitForResults(ctx)
	r.endMeasurement(ctx, max(r.lastRecorded(), begin))
	return err
}

// measureEndToEnd measures submitting and executing at the same time; with one job at a time
// it measures the latency.
func (r *benchmark) measureEndToEnd(ctx context.Context) error {
	if err := r.connectAll(ctx); err != nil {
		return err
	}
	r.setStage("submitting and executing", r.loadDuration(), r.finishedJobs)
	if err := r.generateLoad(ctx); err != nil {
		return err
	}
	r.setStage("executing the rest", 0, r.finishedJobs)
	err := r.waitForResults(ctx)
	if r.endsWithResults() {
		r.endMeasurement(ctx, r.lastRecorded())
	}
	return err
}

// lastRecorded is when the newest result was recorded.
func (r *benchmark) lastRecorded() time.Duration {
	return time.Duration(r.counters.lastRecorded.Load())
}

// connectAll connects the agents of the measurement.
func (r *benchmark) connectAll(ctx context.Context) (err error) {
	r.setStage("connecting agents", 0, func() int64 { return 0 })
	r.agents, err = r.connectAgents(ctx, agentPoolConfig{agents: r.cfg.Agents, slots: r.cfg.Slots, queue: r.queue, idPrefix: r.queue, concurrency: 16})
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
func (r *benchmark) sampleBoundary(ctx context.Context, begin bool) {
	samples := r.sampler.sampleAll(context.WithoutCancel(ctx), r.now)
	for i, n := range r.sampler.nodes {
		n.setBoundary(samples[i], begin)
	}
	if begin {
		r.cpuBegin = cpuTime()
	} else {
		r.cpuEnd = cpuTime()
	}
}

// setStage says what is going on.
func (r *benchmark) setStage(name string, of time.Duration, done func() int64) {
	r.stage.Store(&stage{name: name, start: r.now(), duration: of, completed: done})
}

// reportProgress calls Config.Progress until ctx ends.
func (r *benchmark) reportProgress(ctx context.Context) {
	if r.cfg.Progress == nil {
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
		now, n := r.now(), s.completed()
		p := Progress{Stage: s.name, Elapsed: now - s.start, Duration: s.duration, Done: n}
		p.Rate = float64(n-done) / max(now-at, time.Millisecond).Seconds()
		done, at = n, now
		_, p.Errors = r.counters.errorCounts()
		main := r.requestLatency
		if r.cfg.executesJobs() {
			main = r.startLatency
			p.Waiting = r.counters.acked.Load() - r.finishedJobs()
		}
		p.P99 = main.summary().P99
		r.cfg.Progress(p)
	}
}

// unlistedNodesNote is the sentence about nodes that were not named.
func unlistedNodesNote(named, servers int) string {
	return fmt.Sprintf("the cluster has %d servers, and %d of them were named: what the others use is not in the figures", servers, named)
}
