package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"time"

	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/workload"
)

const (
	// stallTimeout is how long a trial waits for a counter to advance.
	stallTimeout = 30 * time.Second
	// The producer may be ahead of the worker by leadTime of work, and at most by maxLead jobs.
	leadTime = 300 * time.Millisecond
	maxLead  = 20_000
	// latencyTimeFactor lengthens a latency trial, because a 99th percentile needs hundreds of jobs.
	latencyTimeFactor = 3
	// slowJobTimeFactor lengthens a trial with steps or children, which needs more time for a stable rate.
	slowJobTimeFactor = 2
)

type trialConfig struct {
	Row      row
	Duration time.Duration
	Backlog  int
	Dir      string
}

// application is a producer and a worker. Jobs are numbered from zero.
type application interface {
	// Start starts the worker, and returns the warm-up time that it needs.
	Start(ctx context.Context) (warmUp time.Duration, err error)
	// Allow lets the producer submit the jobs below total, which is a multiple of the batch size.
	Allow(total int) error
	// Submitted returns the number of acknowledged submissions.
	Submitted() (int, error)
	// Executed returns the number of handler calls. It puts no load on the servers.
	Executed() (int, error)
	// Executions returns the job number of each handler call.
	Executions() ([]int, error)
	// Latencies returns the time from submission to the start of the handler, by job number. It is
	// supported only in Go and Node.js, for a shape that measures latency.
	Latencies() (map[int]time.Duration, error)
	// Completed returns the number of jobs whose completion the system has recorded.
	Completed(ctx context.Context) (int, error)
}

// trialMain runs one trial and prints its result. The clients end with the process.
func trialMain(ctx context.Context, config string) (err error) {
	var cfg trialConfig
	if err := json.Unmarshal([]byte(config), &cfg); err != nil {
		return err
	}
	sh, sys, err := cfg.Row.resolve()
	if err != nil {
		return err
	}

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	env := &environment{shape: sh, cloud: cfg.Row.Profile == cloudProfile, fail: fail}
	env.dir, err = os.MkdirTemp(cfg.Dir, "orrery-peers.")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, env.close()) }()

	slog.SetLogLoggerLevel(slog.LevelWarn)
	app, err := sys.start(ctx, env)
	if err != nil {
		return err
	}

	m := &meter{app: app, shape: sh, cpu: env.cpu}
	var result trial
	switch {
	case sh.backlog:
		result, err = m.measureBacklog(ctx, cfg.Backlog)
	case sh.measuresLatency():
		result, err = m.measureLatency(ctx, latencyTimeFactor*cfg.Duration)
	default:
		result, err = m.measure(ctx, cfg.Duration)
	}
	if err != nil {
		return err
	}

	result.WorkerMiB, err = env.workerMiB()
	if err != nil {
		return fmt.Errorf("measure the worker's memory: %w", err)
	}
	return json.NewEncoder(os.Stdout).Encode(result)
}

// meter paces, measures and verifies an application.
type meter struct {
	app     application
	shape   shape
	cpu     func() (time.Duration, error)
	allowed int
	// sampled is the number of executed jobs in the latest sample.
	sampled int
}

type sample struct {
	at   time.Time
	jobs int
	cpu  time.Duration
	err  error
}

// sample waits until at least minJobs jobs have run, and takes a sample.
func (m *meter) sample(ctx context.Context, minJobs int) sample {
	waitErr := waitForCount(ctx, "executed", minJobs, m.app.Executed)
	cpu, cpuErr := m.cpu()
	jobs, err := m.app.Executed()
	m.sampled = jobs
	return sample{at: time.Now(), jobs: jobs, cpu: cpu, err: cmp.Or(waitErr, cpuErr, err)}
}

// measure returns the rate while jobs are submitted and processed concurrently.
func (m *meter) measure(ctx context.Context, duration time.Duration) (trial, error) {
	warmUp, err := m.app.Start(ctx)
	if err != nil {
		return trial{}, err
	}
	if m.shape.Steps > 0 || m.shape.FanOut {
		warmUp *= slowJobTimeFactor
		duration *= slowJobTimeFactor
	}

	// Start the clock only after the clients have loaded their code and opened their connections.
	jobs := max(m.shape.Batch, m.shape.Callers)
	if err := m.runJobs(ctx, jobs); err != nil {
		return trial{}, err
	}

	window := workload.Window{Warmup: min(duration, max(warmUp, duration/3)), Duration: duration}
	if m.shape.FanOut {
		first := m.runParents(ctx, window.Warmup)
		return m.finish(ctx, first, m.runParents(ctx, duration))
	}

	first, last, err := workload.Measure(ctx, window, m.pace, func(ctx context.Context) sample {
		return m.sample(ctx, m.sampled+1) // a window without jobs would have no cost per job
	})
	if err != nil {
		return trial{}, err
	}
	return m.finish(ctx, first, last)
}

// runJobs lets the producer submit the jobs below total, and waits until they have run.
func (m *meter) runJobs(ctx context.Context, total int) error {
	if err := m.allow(total); err != nil {
		return err
	}
	return waitForCount(ctx, "executed", total, m.app.Executed)
}

// runParents starts parents for d, and takes a sample when all have finished. Children run in bursts,
// so a sample at a fixed time would count children without the work of their parents.
func (m *meter) runParents(ctx context.Context, d time.Duration) sample {
	pacing, cancel := context.WithTimeout(ctx, d)
	defer cancel()
	if err := m.pace(pacing); err != nil {
		return sample{err: err}
	}
	if err := m.awaitCompletions(ctx); err != nil {
		return sample{err: err}
	}
	return m.sample(ctx, m.allowed)
}

func (m *meter) awaitCompletions(ctx context.Context) error {
	return waitForCount(ctx, "recorded as completed", m.allowed, func() (int, error) { return m.app.Completed(ctx) })
}

// measureBacklog returns the rate from the start of the worker until its last job.
func (m *meter) measureBacklog(ctx context.Context, jobs int) (trial, error) {
	if err := m.allow(jobs); err != nil {
		return trial{}, err
	}
	if err := waitForCount(ctx, "submitted", jobs, m.app.Submitted); err != nil {
		return trial{}, err
	}

	first := m.sample(ctx, 0)
	if _, err := m.app.Start(ctx); err != nil {
		return trial{}, err
	}
	return m.finish(ctx, first, m.sample(ctx, jobs))
}

// measureLatency returns the latency of the jobs that are due during the given duration, after a warm-up.
func (m *meter) measureLatency(ctx context.Context, duration time.Duration) (trial, error) {
	started := time.Now()
	warmUp, err := m.app.Start(ctx)
	if err != nil {
		return trial{}, err
	}
	if err := m.runJobs(ctx, 1); err != nil {
		return trial{}, err
	}

	// In Go, jobs become due while the worker starts, and are then sent late.
	warmUp += time.Since(started)
	jobsIn := func(d time.Duration) int { return int(math.Ceil(d.Seconds() * float64(m.shape.Rate))) }
	firstJob := jobsIn(warmUp)
	if err := m.allow(firstJob + jobsIn(duration)); err != nil {
		return trial{}, err
	}

	// Polling would compete with the jobs for the CPU. Random gaps can make the last jobs due later.
	ctxutil.Sleep(ctx, warmUp+duration+duration/10)
	if err := m.verify(ctx); err != nil {
		return trial{}, err
	}

	latencies, err := m.app.Latencies()
	if err != nil {
		return trial{}, err
	}
	if len(latencies) != m.allowed {
		return trial{}, fmt.Errorf("only %d of %d jobs have a latency", len(latencies), m.allowed)
	}

	histogram := workload.NewHistogram("start")
	for number := firstJob; number < m.allowed; number++ {
		histogram.Add(latencies[number])
	}

	percentiles := histogram.Take()
	return trial{
		Jobs:      m.allowed,
		Rate:      float64(m.shape.Rate),
		P50Millis: percentiles.P50,
		P99Millis: percentiles.P99,
	}, nil
}

// allow lets the producer submit the jobs below total, rounded down to whole batches.
func (m *meter) allow(total int) error {
	total -= total % m.shape.Batch
	if total <= m.allowed {
		return nil
	}
	m.allowed = total
	return m.app.Allow(total)
}

// pace keeps the producer ahead of the worker until ctx is done.
func (m *meter) pace(ctx context.Context) error {
	started := time.Now()
	minLead := max(16, 2*m.shape.Callers, m.shape.Callers*m.shape.Batch)
	for ctxutil.Sleep(ctx, workload.PollInterval) {
		executed, err := m.app.Executed()
		if err != nil {
			return err
		}

		elapsed := max(leadTime/3, time.Since(started))
		lead := executed * int(leadTime) / int(elapsed)
		lead = min(maxLead, max(minLead, lead))
		if err := m.allow(executed + lead); err != nil {
			return err
		}
	}
	return nil
}

// finish verifies the jobs, and returns the rate between two samples.
func (m *meter) finish(ctx context.Context, first, last sample) (trial, error) {
	if err := cmp.Or(first.err, last.err); err != nil {
		return trial{}, err
	}
	if err := m.verify(ctx); err != nil {
		return trial{}, err
	}

	jobs := float64(last.jobs - first.jobs)
	return trial{
		Jobs:         m.allowed,
		Rate:         math.Round(jobs / last.at.Sub(first.at).Seconds()),
		ServerMicros: math.Round(float64((last.cpu - first.cpu).Microseconds()) / jobs),
	}, nil
}

// verify waits for the remaining jobs, and checks that each job ran once and was recorded.
func (m *meter) verify(ctx context.Context) error {
	if err := waitForCount(ctx, "executed", m.allowed, m.app.Executed); err != nil {
		return err
	}
	if err := m.awaitCompletions(ctx); err != nil {
		return err
	}

	numbers, err := m.app.Executions()
	if err != nil {
		return err
	}
	slices.Sort(numbers)
	for i, n := range numbers {
		if n != i {
			return fmt.Errorf("job %d did not run exactly once", min(i, n))
		}
	}
	return nil
}

func waitForCount(ctx context.Context, state string, want int, count func() (int, error)) error {
	return workload.Counter{State: state, Count: count, StallTimeout: stallTimeout}.Await(ctx, want)
}
