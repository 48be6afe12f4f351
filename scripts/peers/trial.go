package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"os"
	"slices"
	"time"
)

const (
	pollInterval = 5 * time.Millisecond
	// stallTimeout is how long a trial waits for a counter to advance.
	stallTimeout = 30 * time.Second
	// The producer may be ahead of the worker by leadTime of work, and at most by maxLead jobs.
	leadTime = 300 * time.Millisecond
	maxLead  = 20_000
)

type trialConfig struct {
	Row      row
	Duration time.Duration
	Backlog  int
	Dir      string
}

// environment is the context in which a system starts.
type environment struct {
	*serverGroup
	shape shape
	cloud bool
	// fail ends the trial with an error. Any goroutine may call it.
	fail func(error)
}

// application is a producer and a worker. Jobs are numbered from zero.
type application interface {
	// Start starts the worker, and returns the warm-up time that it needs.
	Start(ctx context.Context) (warmUp time.Duration, err error)
	// Allow lets the producer submit the jobs below total, which is a multiple of the batch size.
	Allow(total int) error
	// Executed returns the number of handler calls. It puts no load on the servers.
	Executed() (int, error)
	// Executions returns the job number of each handler call.
	Executions() ([]int, error)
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
	servers, err := newServerGroup(cfg.Dir, fail)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			err = fmt.Errorf("%v: %w\n%s", cfg.Row, err, servers.logTails())
		}
		err = errors.Join(err, servers.close())
	}()
	app, err := sys.start(ctx, &environment{servers, sh, cfg.Row.Profile == cloudProfile, fail})
	if err != nil {
		return err
	}
	m := &meter{app: app, shape: sh, cpu: servers.cpu}
	var t trial
	if local, ok := app.(*goApplication); ok && sh.backlog {
		t, err = m.measureBacklog(ctx, cfg.Backlog, local.Submitted)
	} else {
		t, err = m.measure(ctx, cfg.Duration)
	}
	if err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(t)
}

// meter paces, measures and verifies an application.
type meter struct {
	app     application
	shape   shape
	cpu     func() (time.Duration, error)
	allowed int
	// started is the start of the warm-up.
	started time.Time
}

type sample struct {
	at   time.Time
	jobs int
	cpu  time.Duration
}

func (m *meter) sample() (sample, error) {
	cpu, cpuErr := m.cpu()
	jobs, err := m.app.Executed()
	return sample{time.Now(), jobs, cpu}, errors.Join(cpuErr, err)
}

// measure returns the rate while jobs are submitted and processed concurrently.
func (m *meter) measure(ctx context.Context, d time.Duration) (trial, error) {
	warmUp, err := m.app.Start(ctx)
	if err != nil {
		return trial{}, err
	}
	if m.shape.Steps > 0 { // these jobs are slow, so they need more time for a stable rate
		warmUp, d = 2*warmUp, 2*d
	}
	// Start the clock only after the clients have loaded their code and opened their connections.
	jobs := max(m.shape.Batch, m.shape.Callers)
	if err := errors.Join(m.allow(jobs), waitForCount(ctx, "executed", jobs, m.app.Executed)); err != nil {
		return trial{}, err
	}
	m.started = time.Now()
	first, err := m.produce(ctx, min(d, max(warmUp, d/3)), 0)
	if err != nil {
		return trial{}, err
	}
	last, err := m.produce(ctx, d, first.jobs)
	if err != nil {
		return trial{}, err
	}
	return m.finish(ctx, first, last)
}

// measureBacklog returns the rate from the start of the worker until its last job.
func (m *meter) measureBacklog(ctx context.Context, jobs int, submitted func() (int, error)) (trial, error) {
	if err := errors.Join(m.allow(jobs), waitForCount(ctx, "submitted", jobs, submitted)); err != nil {
		return trial{}, err
	}
	first, err := m.sample()
	if err != nil {
		return trial{}, err
	}
	if _, err := m.app.Start(ctx); err != nil {
		return trial{}, err
	}
	if err := waitForCount(ctx, "executed", jobs, m.app.Executed); err != nil {
		return trial{}, err
	}
	last, err := m.sample()
	if err != nil {
		return trial{}, err
	}
	return m.finish(ctx, first, last)
}

func (m *meter) allow(total int) error {
	total -= total % m.shape.Batch
	if total <= m.allowed {
		return nil
	}
	m.allowed = total
	return m.app.Allow(total)
}

// produce keeps the producer ahead of the worker for at least d, and until more than minJobs jobs
// have run.
func (m *meter) produce(ctx context.Context, d time.Duration, minJobs int) (sample, error) {
	minLead := max(16, 2*m.shape.Callers, m.shape.Callers*m.shape.Batch)
	for end := time.Now().Add(d); time.Now().Before(end) && ctx.Err() == nil; {
		time.Sleep(pollInterval)
		jobs, err := m.app.Executed()
		lead := jobs * int(leadTime) / int(max(leadTime/3, time.Since(m.started)))
		if err := errors.Join(err, m.allow(jobs+min(maxLead, max(minLead, lead)))); err != nil {
			return sample{}, err
		}
	}
	if err := waitForCount(ctx, "executed", minJobs+1, m.app.Executed); err != nil {
		return sample{}, err
	}
	return m.sample()
}

// finish waits for the remaining jobs, and checks that each job ran once and was recorded.
func (m *meter) finish(ctx context.Context, first, last sample) (trial, error) {
	if err := waitForCount(ctx, "executed", m.allowed, m.app.Executed); err != nil {
		return trial{}, err
	}
	if err := waitForCount(ctx, "recorded as completed", m.allowed, func() (int, error) { return m.app.Completed(ctx) }); err != nil {
		return trial{}, err
	}
	numbers, err := m.app.Executions()
	if err != nil {
		return trial{}, err
	}
	slices.Sort(numbers)
	for i, n := range numbers {
		if n != i {
			return trial{}, fmt.Errorf("job %d did not run exactly once", min(i, n))
		}
	}
	jobs := float64(last.jobs - first.jobs)
	return trial{
		Jobs: m.allowed, Rate: math.Round(jobs / last.at.Sub(first.at).Seconds()),
		ServerMicros: math.Round(float64((last.cpu - first.cpu).Microseconds()) / jobs),
	}, nil
}

func waitForCount(ctx context.Context, state string, want int, count func() (int, error)) error {
	previous, advanced := 0, time.Now()
	for ctx.Err() == nil {
		n, err := count()
		switch {
		case err != nil || n >= want:
			return err
		case n > previous:
			previous, advanced = n, time.Now()
		case time.Since(advanced) > stallTimeout:
			return fmt.Errorf("only %d of %d jobs were %s", n, want, state)
		}
		time.Sleep(pollInterval)
	}
	return context.Cause(ctx)
}
