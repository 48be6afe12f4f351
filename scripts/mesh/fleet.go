//go:build ignore

package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// holdFor is how long the jobs last that agents execute while their node dies.
const holdFor = 15 * time.Second

// agents are many, each with a label of its own.
type agents struct {
	connected atomic.Int64
	started   chan time.Time

	mu    sync.Mutex
	begun map[string]int // by job
}

func (c *cluster) connect(ctx context.Context, s *agents) error {
	shared := &http.Client{Transport: &http.Transport{MaxIdleConns: 1}}
	return together(c.agents, 64, func(i int) error {
		cfg := agent.Config{
			Addrs: []string{c.nodes[i%len(c.nodes)].url}, ID: fmt.Sprintf("agent-%05d", i), Slots: 4, HTTP: shared,
			Labels: map[string]string{"n": strconv.Itoa(i)},
			Hooks: agent.Hooks{
				Connected:    func(string) { s.connected.Add(1) },
				Disconnected: func(string, error) { s.connected.Add(-1) },
			},
		}
		return c.work(ctx, cfg, s.handle)
	})
}

func (s *agents) handle(a *agent.Agent) {
	agent.Handle(a, "one", func(context.Context, *agent.Job[any]) (any, error) { s.started <- time.Now(); return nil, nil })
	agent.Handle(a, "ping", func(context.Context, *agent.Job[any]) (any, error) { return nil, nil })
	agent.Handle(a, "hold", func(ctx context.Context, j *agent.Job[any]) (any, error) {
		s.mu.Lock()
		s.begun[j.ID.String()]++
		s.mu.Unlock()
		select {
		case <-time.After(holdFor):
			return nil, nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	})
}

// reach waits until so many agents are connected.
func (s *agents) reach(ctx context.Context, n int) error {
	for s.connected.Load() != int64(n) {
		if ctx.Err() != nil {
			return fmt.Errorf("%d of %d agents are connected: %w", s.connected.Load(), n, ctx.Err())
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

// fleet has one agent of many execute a job, all of them answer a call, and a node die.
func fleet(ctx context.Context, c *cluster) error {
	s := &agents{started: make(chan time.Time, 1), begun: map[string]int{}}
	agentsCtx, stop := context.WithCancel(ctx)
	defer stop()
	if err := c.connect(agentsCtx, s); err != nil {
		return err
	}
	time.Sleep(5 * time.Second) // what has come with them is written
	times, err := c.startTimes(ctx, s)
	if err != nil {
		return err
	}
	tell(fmt.Sprintf("a job for the one agent of %d that fits, until it starts: p50", c.agents), percentile(times, 50), "ms")
	tell("  p90", percentile(times, 90), "ms")
	most("  p99", percentile(times, 99), 5, "ms")
	if err := c.callAll(ctx); err != nil {
		return err
	}
	return c.lose(ctx, s)
}

// startTimes returns how long jobs for one agent each take to start, over a whole round of heartbeats.
func (c *cluster) startTimes(ctx context.Context, s *agents) (times []time.Duration, err error) {
	// A real agent does not wait for the garbage collection of 9,999 others.
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	for until := time.Now().Add(5 * time.Second); time.Now().Before(until); {
		began := time.Now()
		if _, err := c.Submit(ctx, client.Submission{Type: "one", Requires: "n=" + strconv.Itoa(rand.IntN(c.agents))}); err != nil {
			return nil, err
		}
		select {
		case at := <-s.started:
			times = append(times, at.Sub(began))
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		time.Sleep(3 * time.Millisecond) // its result is recorded
	}
	return times, nil
}

// callAll has all agents answer at once, five times.
func (c *cluster) callAll(ctx context.Context) error {
	times := make([]time.Duration, 5)
	for i := range times {
		began := time.Now()
		answers, end, failure := 0, (*client.CallEnd)(nil), (*job.Failure)(nil)
		for p, err := range c.Call(ctx, "ping", nil, client.CallOptions{Target: "all"}) {
			if err != nil {
				return err
			}
			if p.Answer != nil && p.Answer.Error == nil {
				answers++
			} else if p.Answer != nil {
				failure = p.Answer.Error
			}
			end = p.End
		}
		if times[i] = time.Since(began); answers != c.agents {
			return fmt.Errorf("%d of %d agents have answered a call to all: %+v; %+v", answers, c.agents, end, failure)
		}
	}
	most(fmt.Sprintf("a call to all of %d agents: the slowest of 5", c.agents), percentile(times, 100)/1000, 2, "s")
	return nil
}

// lose kills a node whose agents execute jobs.
func (c *cluster) lose(ctx context.Context, s *agents) error {
	const jobs = 300
	ids := make([]*job.Job, jobs)
	for i := range ids {
		var err error
		if ids[i], err = c.Submit(ctx, client.Submission{Type: "hold", Requires: "n=" + strconv.Itoa(i*(c.agents/jobs))}); err != nil {
			return err
		}
	}
	for {
		s.mu.Lock()
		n := len(s.begun)
		s.mu.Unlock()
		if n == jobs {
			break
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%d of %d jobs have begun: %w", n, jobs, ctx.Err())
		}
		time.Sleep(time.Millisecond)
	}
	began := time.Now()
	c.nodes[0].kill()
	for s.connected.Load() == int64(c.agents) && time.Since(began) < 10*time.Second {
		time.Sleep(time.Millisecond)
	}
	if err := s.reach(ctx, c.agents); err != nil {
		return err
	}
	most("a node is killed: all of its agents have another one after", time.Since(began).Seconds(), 10, "s")
	rest := c.at(1)
	again := 0
	for _, j := range ids {
		done, err := rest.Wait(ctx, j.ID)
		if err != nil {
			return errors.Join(fmt.Errorf("job %d", j.ID), err)
		}
		again += done.Attempt() - 1
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, n := range s.begun {
		again += n - 1
	}
	most("  of 300 jobs that they executed, begun once more", float64(again), 0, "")
	return nil
}
