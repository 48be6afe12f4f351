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
	"github.com/orrery-io/orrery/internal/auth/trust"
	"github.com/orrery-io/orrery/internal/sys/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/client"
)

const (
	jobType = "bench.noop"
	// stallTimeout is how long the benchmark waits for an agent to connect or a job to finish.
	stallTimeout = 30 * time.Second
	pollInterval = 20 * time.Millisecond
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
}

// retention returns how long the cluster keeps the finished jobs, or 0 for its default.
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

	// inFlight holds an element for each batch of unfinished jobs. It is nil if there is no limit.
	inFlight chan struct{}
	// claimed counts the jobs that submitters have taken on, and busy the nanoseconds that handlers have slept.
	claimed, acknowledged, recorded, busy atomic.Int64
	throttled, lostConnections            atomic.Int64
	// stopped is set when the measured interval has ended.
	stopped atomic.Bool

	ackLatency, startLatency, resultLatency *histogram

	agents sync.WaitGroup
}

// Run runs a benchmark. If ctx is cancelled during the measurement, Run still cleans up, and returns
// the report so far together with the context's cause.
func Run(ctx context.Context, cfg Config) (*Report, error) {
	b, err := newBenchmark(cfg)
	if err != nil {
		return nil, err
	}
	defer b.http.CloseIdleConnections()
	if _, err := b.client.Cluster(ctx); err != nil { // the client explains a wrong address or token
		return nil, err
	}
	initial := b.sample(ctx)
	if initial.err != nil {
		return nil, initial.err
	}
	lifetime, stopAgents := context.WithCancel(context.WithoutCancel(ctx))
	defer b.agents.Wait()
	defer stopAgents()
	if err := b.connectAgents(ctx, lifetime, b.Agents, b.Slots); err != nil {
		return nil, err
	}
	first, last, err := b.measure(ctx)
	if err := cmp.Or(err, b.finish(lifetime)); err != nil {
		return nil, err
	}
	report := b.report(initial, first, last)
	if b.Connections == 0 && report.LostConnections > 0 {
		err = fmt.Errorf("lost %d connections of idle agents", report.LostConnections)
	}
	return report, cmp.Or(context.Cause(ctx), first.err, last.err, err)
}

func newBenchmark(cfg Config) (*benchmark, error) {
	tlsConfig, err := trust.Config{CAFile: cfg.Client.CAFile, Pins: cfg.Client.Pins}.TLS()
	if err != nil {
		return nil, err
	}
	b := &benchmark{
		Config: cfg, queue: "bench-" + strings.ToLower(rand.Text()[:8]), epoch: time.Now(),
		http:       trust.WithoutRedirects(&http.Client{Transport: &http.Transport{DialContext: cfg.Client.Dial, TLSClientConfig: tlsConfig}}),
		ackLatency: newHistogram("request"), startLatency: newHistogram("start"), resultLatency: newHistogram("recorded"),
	}
	if cfg.InFlight > 0 && cfg.Rate == 0 {
		b.inFlight = make(chan struct{}, max(1, cfg.InFlight/cfg.Batch))
	}
	b.Client.OnThrottled = func(*client.Error) { b.throttled.Add(1) }
	b.client, err = client.New(b.Client)
	return b, err
}

// measure applies the load, and returns a sample from each end of the measured interval.
func (b *benchmark) measure(ctx context.Context) (first, last sample, err error) {
	defer b.stopped.Store(true)
	if b.Jobs > 0 {
		first = b.sample(ctx)
		if err = b.submit(ctx); err == nil && b.Agents > 0 {
			b.awaitResults(ctx)
		}
		return first, b.sample(ctx), err
	}
	ctx, stop := context.WithCancel(ctx)
	var load sync.WaitGroup
	load.Go(func() {
		if err = b.submit(ctx); err != nil {
			stop()
		}
	})
	ctxutil.Sleep(ctx, b.Warmup)
	first = b.sample(ctx)
	for _, h := range b.histograms() {
		h.reset()
	}
	ctxutil.Sleep(ctx, b.Duration-time.Since(first.at))
	last = b.sample(ctx)
	stop()
	load.Wait()
	return first, last, err
}

// awaitResults waits until every acknowledged job has a result, or the results stop arriving.
func (b *benchmark) awaitResults(ctx context.Context) {
	recorded, advanced := int64(0), time.Now()
	for recorded < b.acknowledged.Load() && time.Since(advanced) < stallTimeout+b.Work && ctxutil.Sleep(ctx, pollInterval) {
		if n := b.recorded.Load(); n > recorded {
			recorded, advanced = n, time.Now()
		}
	}
}

// finish executes the remaining jobs, which is the fastest way to clear a large queue, and checks that
// the cluster has every job that it acknowledged.
func (b *benchmark) finish(ctx context.Context) error {
	switch {
	case b.acknowledged.Load() == 0:
		return nil
	case b.Agents == 0 && b.Keep:
		return b.checkCount(ctx, job.Pending)
	case b.Agents == 0:
		if err := b.connectAgents(ctx, ctx, 4, 1000); err != nil {
			return err
		}
	}
	b.awaitResults(ctx)
	if !b.Keep && time.Since(b.epoch) > b.retention() {
		return nil // the cluster has started to delete the jobs
	}
	return b.checkCount(ctx, job.Completed)
}

func (b *benchmark) checkCount(ctx context.Context, state job.State) error {
	q, err := b.client.Queue(ctx, b.queue, true)
	if want := b.acknowledged.Load(); err == nil && q.Counts[state] != want {
		return fmt.Errorf("the cluster acknowledged %d jobs, but queue %s has %d that are %s", want, b.queue, q.Counts[state], state)
	}
	return err
}

// concurrently calls f(0) to f(n-1) on their own goroutines. It returns the first error, which also
// cancels the other calls.
func concurrently(ctx context.Context, n int, f func(ctx context.Context, i int) error) (first error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var calls sync.WaitGroup
	var once sync.Once
	for i := range n {
		calls.Go(func() {
			if err := f(ctx, i); err != nil {
				once.Do(func() { first = err })
				cancel()
			}
		})
	}
	calls.Wait()
	return first
}
