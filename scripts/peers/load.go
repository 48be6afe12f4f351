package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
)

// maxBacklogJobs limits the number of jobs that are submitted but not yet processed. The limit
// keeps the submitters from getting far ahead of the workers. It is still large enough to keep
// every slot busy.
const maxBacklogJobs = 5_000

// pollInterval is how often the benchmark checks the job counter while waiting for it to rise above
// zero.
const pollInterval = time.Millisecond

// progressSample holds the value of the job counter at a point in time.
type progressSample struct {
	at   time.Time
	jobs int64
	// cpu is the total CPU time of the servers so far.
	cpu time.Duration
}

// loadGenerator runs the workloads against one system.
type loadGenerator struct {
	queue    queue
	duration time.Duration
	// cpu returns the total CPU time of the servers so far.
	cpu func() (time.Duration, error)
}

// measureSubmit measures how many submitted jobs are acknowledged per second. It runs the given
// number of concurrent callers. Each caller sends requests continuously, with the given number of
// jobs per request.
func (l *loadGenerator) measureSubmit(ctx context.Context, callers, jobs int) (float64, error) {
	send, err := l.submitFunc(jobs)
	if err != nil {
		return 0, err
	}
	var acked atomic.Int64
	begin, end, err := l.runAndSample(ctx, &acked, func(ctx context.Context, group *errgroup.Group) {
		startCallers(ctx, group, callers, func() error {
			if err := send(ctx); err != nil {
				return fmt.Errorf("submit: %w", err)
			}
			acked.Add(int64(jobs))
			return nil
		})
	})
	if err != nil {
		return 0, err
	}
	return jobsPerSecond(begin, end), nil
}

// measureProcessing returns the number of jobs submitted and executed per second, and the server
// CPU time per job.
func (l *loadGenerator) measureProcessing(ctx context.Context, slots int) (perSecond float64, cpuPerJob time.Duration, err error) {
	w, ok := l.queue.(worker)
	if !ok {
		return 0, 0, errUnsupported
	}
	callers, jobs := callers, 1
	if _, ok := l.queue.(batcher); ok {
		callers, jobs = batchCallers, batchSize
	}
	send, err := l.submitFunc(jobs)
	if err != nil {
		return 0, 0, err
	}
	var processed atomic.Int64
	waiting := newBacklogLimiter(maxBacklogJobs, jobs)
	begin, end, err := l.runAndSample(ctx, &processed, func(ctx context.Context, group *errgroup.Group) {
		context.AfterFunc(ctx, waiting.close)
		group.Go(func() error {
			err := w.RunWorkers(ctx, slots, func() {
				processed.Add(1)
				waiting.release()
			})
			if err != nil && ctx.Err() == nil {
				return fmt.Errorf("execute: %w", err)
			}
			return nil
		})
		submit := func() error {
			if !waiting.acquire() {
				return nil
			}
			if err := send(ctx); err != nil {
				return fmt.Errorf("submit: %w", err)
			}
			return nil
		}
		group.Go(func() error {
			// Submit one request and wait for a job to finish before starting the full load. The
			// wait gives the workers time to connect, which matters because some servers accept
			// connections very slowly under load.
			if err := submit(); err != nil {
				return err
			}
			for processed.Load() == 0 && ctx.Err() == nil {
				_ = sleep(ctx, pollInterval) // the loop condition checks ctx
			}
			startCallers(ctx, group, callers, submit)
			return nil
		})
	})
	if err != nil {
		return 0, 0, err
	}
	return jobsPerSecond(begin, end), (end.cpu - begin.cpu) / time.Duration(end.jobs-begin.jobs), nil
}

// measureCalls calls the agents in round-robin order. It returns the number of completed calls per
// second and the server CPU time per call.
func (l *loadGenerator) measureCalls(ctx context.Context, agents int) (perSecond float64, cpuPerCall time.Duration, err error) {
	c, ok := l.queue.(rpcQueue)
	if !ok {
		return 0, 0, errUnsupported
	}
	var done, turn atomic.Int64
	begin, end, err := l.runAndSample(ctx, &done, func(ctx context.Context, group *errgroup.Group) {
		group.Go(func() error {
			err := c.ServeCalls(ctx, agents, func() {
				startCallers(ctx, group, callers, func() error {
					if err := c.Call(ctx, int(turn.Add(1))%agents); err != nil {
						return fmt.Errorf("call: %w", err)
					}
					done.Add(1)
					return nil
				})
			})
			if err != nil && ctx.Err() == nil {
				return fmt.Errorf("serve calls: %w", err)
			}
			return nil
		})
	})
	if err != nil {
		return 0, 0, err
	}
	return jobsPerSecond(begin, end), (end.cpu - begin.cpu) / time.Duration(end.jobs-begin.jobs), nil
}

// errUnsupported means that a system lacks the feature that a workload measures.
var errUnsupported = errors.New("the system does not support this workload")

// submitFunc returns a function that submits the given number of jobs in one request.
func (l *loadGenerator) submitFunc(jobs int) (func(context.Context) error, error) {
	if jobs == 1 {
		return l.queue.Submit, nil
	}
	b, ok := l.queue.(batcher)
	if !ok {
		return nil, errUnsupported
	}
	return func(ctx context.Context) error { return b.SubmitBatch(ctx, jobs) }, nil
}

// runAndSample runs a load and samples the job counter at the beginning and end of the measurement
// window. It calls start() to launch the goroutines that generate the load. After sampling, it
// stops those goroutines and waits for them to exit.
func (l *loadGenerator) runAndSample(ctx context.Context, jobs *atomic.Int64, start func(context.Context, *errgroup.Group)) (begin, end progressSample, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	start(ctx, group)
	if begin, end, err = l.sampleWindow(ctx, jobs); err == nil && end.jobs == begin.jobs {
		err = fmt.Errorf("no job was counted in %s; increase --duration", l.duration)
	}
	stop()
	if failed := group.Wait(); failed != nil {
		return begin, end, failed // prefer the goroutine's error, because a sampling error would only be its consequence
	}
	return begin, end, err
}

// sampleWindow reads the job counter at the start and at the end of the measurement window. Before
// the window starts, it waits for the first job to be counted. It then lets the system warm up for
// l.duration/5.
func (l *loadGenerator) sampleWindow(ctx context.Context, jobs *atomic.Int64) (begin, end progressSample, err error) {
	for jobs.Load() == 0 {
		if err := sleep(ctx, pollInterval); err != nil {
			return begin, end, fmt.Errorf("wait for the first job: %w", err)
		}
	}
	if err := sleep(ctx, l.duration/5); err != nil {
		return begin, end, err
	}
	if begin, err = l.sample(jobs); err != nil {
		return begin, end, err
	}
	if err := sleep(ctx, l.duration); err != nil {
		return begin, end, err
	}
	end, err = l.sample(jobs)
	return begin, end, err
}

func (l *loadGenerator) sample(jobs *atomic.Int64) (progressSample, error) {
	cpu, err := l.cpu()
	return progressSample{time.Now(), jobs.Load(), cpu}, err
}

// sleep waits for d. If ctx is done first, it returns the cause.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// startCallers starts n goroutines that call fn repeatedly until ctx is done or fn fails.
func startCallers(ctx context.Context, group *errgroup.Group, n int, fn func() error) {
	for range n {
		group.Go(func() error {
			for ctx.Err() == nil {
				if err := fn(); err != nil && ctx.Err() == nil {
					return err
				}
			}
			return nil
		})
	}
}

// jobsPerSecond returns the throughput between two samples.
func jobsPerSecond(begin, end progressSample) float64 {
	return float64(end.jobs-begin.jobs) / end.at.Sub(begin.at).Seconds()
}

// backlogLimiter limits the number of jobs that are submitted but not yet executed.
type backlogLimiter struct {
	mu             sync.Mutex
	spaceAvailable sync.Cond
	// limit is the maximum number of jobs in the backlog. Each call to acquire() reserves batchSize
	// jobs.
	limit, batchSize int
	used             int
	closed           bool
}

func newBacklogLimiter(limit, step int) *backlogLimiter {
	b := &backlogLimiter{limit: limit, batchSize: step}
	b.spaceAvailable.L = &b.mu
	return b
}

// acquire waits until the backlog has capacity for one batch. It returns false if the limiter is
// closed.
func (b *backlogLimiter) acquire() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.used+b.batchSize > b.limit && !b.closed {
		b.spaceAvailable.Wait()
	}
	b.used += b.batchSize
	return !b.closed
}

// release frees the backlog space of one job. If a system executes a job twice, release is called
// twice for that job. This is harmless: the backlog can then hold one job more than its limit.
func (b *backlogLimiter) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used--
	if b.used+b.batchSize <= b.limit {
		b.spaceAvailable.Signal()
	}
}

// close unblocks all waiting callers.
func (b *backlogLimiter) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.spaceAvailable.Broadcast()
}
