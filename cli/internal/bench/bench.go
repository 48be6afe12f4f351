package bench

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/trust"
	"github.com/orrery-io/orrery/internal/workload"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	jobType = "bench.noop"
	// stallTimeout is how long the benchmark waits for an agent to connect or a job to finish.
	stallTimeout = 30 * time.Second
	// interruptGrace is how long the requests in flight may take after an interrupt.
	interruptGrace = 2 * time.Second
	statusInterval = 5 * time.Second
	// A benchmark without agents starts this many, with this many slots each, to clear its queue.
	cleanupAgents, cleanupSlots = 4, 1000
)

// Config describes a benchmark. Run does not validate it.
type Config struct {
	Client client.Config

	// Connections is the number of concurrent submitters. Without any, the agents are idle.
	Connections int
	// Batch is the number of jobs in each request. It must be at least 1.
	Batch int
	// Rate is the number of jobs per second in an open loop, or 0 for a closed loop.
	Rate float64
	// InFlight limits the unfinished jobs in a closed loop. Zero means no limit.
	InFlight int
	// Without Agents, only submission is measured.
	Agents, Slots int

	// The measured interval follows Warmup and lasts for Duration. If Jobs is set, it lasts from the
	// first job to the last instead.
	Warmup, Duration time.Duration
	Jobs             int64

	// These fields describe each job. Work is how long its handler sleeps.
	PayloadBytes, ResultBytes int64
	Keys, Progress            bool
	LogLines                  int
	Work                      time.Duration

	// Keep leaves pending jobs in the queue, and gives finished jobs the cluster's default retention.
	Keep bool

	// OnStatus, if not nil, periodically receives a line that says how far the benchmark is.
	OnStatus func(line string)
}

// retention returns how long the cluster keeps the finished jobs, or 0 for its default. The period is meant
// to outlast the benchmark, whose final check counts the finished jobs.
func (c *Config) retention() time.Duration {
	switch {
	case c.Keep:
		return 0
	case c.Jobs > 0:
		return 10 * time.Minute
	}
	return 2*(c.Warmup+c.Duration) + time.Minute
}

type benchmark struct {
	Config
	client *client.Client
	http   *http.Client // for agents and metrics
	queue  string
	// epoch is the origin of the times in payloads.
	epoch time.Time

	driver *workload.Driver
	// recorded counts the jobs whose results were recorded. busy is the total time that handlers have
	// slept, in nanoseconds.
	recorded, busy             atomic.Int64
	throttled, lostConnections atomic.Int64
	connectedAgents            atomic.Int64
	// counted holds the jobs that recorded includes.
	counted jobSet
	// stopped is set when the measured interval has ended.
	stopped atomic.Bool

	ackLatency, startLatency, resultLatency *workload.Histogram

	// background holds the agents and the status loop.
	background sync.WaitGroup
}

// Run runs a benchmark. If ctx is cancelled during the measurement, Run still cleans up, and returns
// the report so far together with the context's cause. A failure of the final check is also returned
// together with the report.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	b, err := newBenchmark(cfg)
	if err != nil {
		return nil, err
	}
	defer b.http.CloseIdleConnections()

	// Make two requests only to check the connection. The client's errors explain a wrong address, token or
	// namespace. Without access to the cluster, /metrics would silently omit the nodes' usage.
	if _, err := b.client.Queues.List(ctx); err != nil {
		return nil, err
	}
	if _, err := b.client.Cluster.Get(ctx); err != nil {
		return nil, err
	}

	initial := b.sample(ctx)
	if initial.err != nil {
		return nil, initial.err
	}

	// The agents outlive ctx, because they also clear the queue after an interrupt.
	lifetime, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer b.background.Wait()
	defer stop()
	if b.OnStatus != nil {
		b.background.Go(func() { b.reportStatus(lifetime) })
	}
	if err := b.connectAgents(ctx, lifetime, b.Agents, b.Slots); err != nil {
		return nil, err
	}

	first, last, measureErr := b.measure(ctx)
	finishErr := b.finish(lifetime)
	if measureErr != nil && ctx.Err() == nil {
		return nil, measureErr
	}

	report := b.report(initial, first, last)
	if measureErr != nil {
		// The benchmark was interrupted. A request that it abandoned may have created jobs that were never
		// acknowledged, so a wrong count in finishErr proves nothing.
		return report, context.Cause(ctx)
	}

	var idleErr error
	if b.Connections == 0 && report.LostConnections > 0 {
		idleErr = fmt.Errorf("lost %d connections of idle agents", report.LostConnections)
	}
	return report, cmp.Or(finishErr, context.Cause(ctx), first.err, last.err, idleErr)
}

func newBenchmark(cfg Config) (*benchmark, error) {
	tlsConfig, err := trust.Config{CAFile: cfg.Client.CAFile, Pins: cfg.Client.Pins}.TLS()
	if err != nil {
		return nil, err
	}
	cfg.Client.EnqueueTimeout = cmp.Or(cfg.Client.EnqueueTimeout, 30*time.Second) // wait while the cluster is overloaded

	b := &benchmark{
		Config: cfg,
		queue:  "bench-" + strings.ToLower(rand.Text()[:8]),
		epoch:  time.Now(),
		http: trust.WithoutRedirects(&http.Client{Transport: &http.Transport{
			Proxy:           http.ProxyFromEnvironment,
			DialContext:     cfg.Client.Dial,
			TLSClientConfig: tlsConfig,
		}}),
		driver: workload.NewDriver(workload.Config{
			Callers: cfg.Connections,
			Batch:   cfg.Batch,
			Rate:    cfg.Rate,
			Jobs:    cfg.Jobs,
		}),
		ackLatency:    workload.NewHistogram("request"),
		startLatency:  workload.NewHistogram("start"),
		resultLatency: workload.NewHistogram("recorded"),
	}

	// In a closed loop, the driver may send only InFlight jobs at first. countResult allows one more for each result.
	if cfg.InFlight > 0 && cfg.Rate == 0 {
		wholeBatches := max(1, cfg.InFlight/cfg.Batch)
		b.driver.Allow(int64(wholeBatches * cfg.Batch))
	} else {
		b.driver.Allow(workload.Unlimited)
	}

	b.Client.OnThrottled = func(e *client.Error) {
		b.throttled.Add(1)
		if cfg.Client.OnThrottled != nil {
			cfg.Client.OnThrottled(e)
		}
	}
	b.client, err = client.New(b.Client)
	return b, err
}

// reportStatus calls OnStatus until ctx is done.
func (b *benchmark) reportStatus(ctx context.Context) {
	for ctxutil.Sleep(ctx, statusInterval) {
		line := fmt.Sprintf("%d jobs submitted, %d finished, %d requests throttled",
			b.driver.Acknowledged(), b.recorded.Load(), b.throttled.Load())
		if b.Connections == 0 {
			line = fmt.Sprintf("%d of %d agents connected", b.connectedAgents.Load(), b.Agents)
		}
		b.OnStatus(fmt.Sprintf("%s: %s", time.Since(b.epoch).Round(time.Second), line))
	}
}

// measure applies the load, and returns a sample from each end of the measured interval.
func (b *benchmark) measure(ctx context.Context) (first, last sample, err error) {
	defer b.stopped.Store(true)

	// After an interrupt, the requests in flight get interruptGrace to finish, so that their jobs are counted.
	requests, abandon := context.WithCancel(context.WithoutCancel(ctx))
	defer abandon()
	stopGraceTimer := context.AfterFunc(ctx, func() { time.AfterFunc(interruptGrace, abandon) })
	defer stopGraceTimer()
	submit := func(ctx context.Context) error { return b.submit(ctx, requests) }

	if b.Jobs > 0 {
		first = b.sample(ctx)
		err = submit(ctx)
		if err == nil && b.Agents > 0 {
			b.awaitResults(ctx)
		}
		return first, b.sample(ctx), err
	}

	// The first sample is taken when the warmup ends. Drop the latencies that were collected until then.
	discardWarmup := sync.OnceFunc(func() { b.takeLatencies() })
	window := workload.Window{Warmup: b.Warmup, Duration: b.Duration}
	return workload.Measure(ctx, window, submit, func(ctx context.Context) sample {
		discardWarmup()
		return b.sample(ctx)
	})
}

// awaitResults waits until the cluster has completed every acknowledged job, or the results stop
// arriving. It leaves reporting missing jobs to checkCount.
func (b *benchmark) awaitResults(ctx context.Context) {
	await := func(count func() (int, error)) error {
		counter := workload.Counter{StallTimeout: stallTimeout + b.Work, Count: count}
		return counter.Await(ctx, int(b.driver.Acknowledged()))
	}

	// Polling the cluster adds to its load, so wait for the agents first.
	err := await(func() (int, error) { return int(b.recorded.Load()), nil })
	if err != nil || b.hasOutlastedRetention() {
		return
	}

	// The agents also count an attempt that was dropped, and its retry may still be running. Only the
	// cluster's count shows that every job has completed.
	_ = await(func() (int, error) {
		q, err := b.client.Queues.Get(ctx, b.queue, true)
		if err != nil {
			return 0, err
		}
		return int(q.Counts[job.Completed]), nil
	})
}

// hasOutlastedRetention reports whether the cluster may have started to delete the finished jobs.
func (b *benchmark) hasOutlastedRetention() bool {
	return !b.Keep && time.Since(b.epoch) > b.retention()
}

// finish executes the remaining jobs, which is the fastest way to clear a large queue, and checks that
// the cluster has every job that it acknowledged.
func (b *benchmark) finish(ctx context.Context) error {
	switch {
	case b.driver.Acknowledged() == 0:
		return nil
	case b.Agents == 0 && b.Keep:
		return b.checkCount(ctx, job.Pending)
	case b.Agents == 0:
		if err := b.connectAgents(ctx, ctx, cleanupAgents, cleanupSlots); err != nil {
			return err
		}
	}

	b.awaitResults(ctx)
	if b.hasOutlastedRetention() {
		return nil
	}
	return b.checkCount(ctx, job.Completed)
}

func (b *benchmark) checkCount(ctx context.Context, state job.State) error {
	q, err := b.client.Queues.Get(ctx, b.queue, true)
	if err != nil {
		return err
	}
	if want := b.driver.Acknowledged(); q.Counts[state] != want {
		return fmt.Errorf("the cluster acknowledged %d jobs, but queue %s has %d that are %s", want, b.queue, q.Counts[state], state)
	}
	return nil
}
