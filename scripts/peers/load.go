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

// maxBacklogJobs is how many jobs may be submitted and not yet processed. It is enough for
// every slot to be busy, and keeps those who submit from running away from a slower rest.
const maxBacklogJobs = 5_000

// pollInterval is how often it is looked whether the first jobs are through.
const pollInterval = time.Millisecond

// progressSample is how far a system was at a moment.
type progressSample struct {
	at   time.Time
	jobs int64
	// cpu is what the servers have used so far.
	cpu time.Duration
}

// loadGenerator is what a system is measured with.
type loadGenerator struct {
	queue    queue
	duration time.Duration
	// cpu returns what the servers have used so far.
	cpu func() (time.Duration, error)
}

// measureSubmit returns how many jobs per second are acknowledged when so many callers submit
// all the time, one job or a batch each.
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

// measureProcessing returns how many jobs per second are submitted and executed, and what that
// costs the servers for each.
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
			err := w.Work(ctx, slots, func() {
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
			// The first go ahead: when one is executed all slots are connected, which takes
			// some servers very long while others submit as fast as they can.
			if err := submit(); err != nil {
				return err
			}
			for processed.Load() == 0 && ctx.Err() == nil {
				_ = sleep(ctx, pollInterval) // the loop ends with ctx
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

// measureCalls returns how many calls per second are answered by connected agents, each in its turn, and what
// that costs the servers for each.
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
				return fmt.Errorf("answer: %w", err)
			}
			return nil
		})
	})
	if err != nil {
		return 0, 0, err
	}
	return jobsPerSecond(begin, end), (end.cpu - begin.cpu) / time.Duration(end.jobs-begin.jobs), nil
}

// errUnsupported means that a system can't do what is measured.
var errUnsupported = errors.New("the system doesn't offer it")

// submitFunc returns what submits so many jobs at once.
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

// runAndSample starts the load, lets it warm up, and reads how far it is when the measured time
// begins and ends. It returns when everything that was started has ended.
func (l *loadGenerator) runAndSample(ctx context.Context, jobs *atomic.Int64, start func(context.Context, *errgroup.Group)) (begin, end progressSample, err error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	group, ctx := errgroup.WithContext(ctx)
	start(ctx, group)
	if begin, end, err = l.sampleWindow(ctx, jobs); err == nil && end.jobs == begin.jobs {
		err = fmt.Errorf("no job came through in %s; give it a longer --duration", l.duration)
	}
	stop()
	if failed := group.Wait(); failed != nil {
		return begin, end, failed // that is why reading ended, too
	}
	return begin, end, err
}

// sampleWindow reads how far the load is when the measured time begins and ends. It begins
// when the first jobs are through, which for some systems takes a while, and a fifth of
// the measured time has passed since then.
func (l *loadGenerator) sampleWindow(ctx context.Context, jobs *atomic.Int64) (begin, end progressSample, err error) {
	for jobs.Load() == 0 {
		if err := sleep(ctx, pollInterval); err != nil {
			return begin, end, fmt.Errorf("no job came through: %w", err)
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

// sleep returns early with the reason when ctx ends.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// startCallers has n callers call fn again and again until ctx ends or one gets an error.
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

// jobsPerSecond is how many jobs per second came through between two readings.
func jobsPerSecond(begin, end progressSample) float64 {
	return float64(end.jobs-begin.jobs) / end.at.Sub(begin.at).Seconds()
}

// backlogLimiter bounds how many jobs are between those who submit and those who execute.
type backlogLimiter struct {
	mu             sync.Mutex
	spaceAvailable sync.Cond
	// limit is how many there may be, step how many enter at once.
	limit, batchSize int
	used             int
	closed           bool
}

func newBacklogLimiter(limit, step int) *backlogLimiter {
	b := &backlogLimiter{limit: limit, batchSize: step}
	b.spaceAvailable.L = &b.mu
	return b
}

// acquire waits until there is room for a step; false means that the backlog has ended.
func (b *backlogLimiter) acquire() bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	for b.used+b.batchSize > b.limit && !b.closed {
		b.spaceAvailable.Wait()
	}
	b.used += b.batchSize
	return !b.closed
}

// release makes room for one job. One that is executed twice leaves twice: the backlog may
// then become one longer, which matters to nobody.
func (b *backlogLimiter) release() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.used--
	if b.used+b.batchSize <= b.limit {
		b.spaceAvailable.Signal()
	}
}

// close lets everybody go who waits.
func (b *backlogLimiter) close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.spaceAvailable.Broadcast()
}
