//go:build ignore

package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func get(ctx context.Context, url string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return string(b), err
}

// reach waits until a counter has come to n.
func reach(ctx context.Context, counter *atomic.Int64, n int64) error {
	for counter.Load() < n {
		if ctx.Err() != nil {
			return fmt.Errorf("%d of %d: %w", counter.Load(), n, ctx.Err())
		}
		time.Sleep(time.Millisecond)
	}
	return nil
}

func median(list []float64) float64 {
	slices.Sort(list)
	return list[len(list)/2]
}

// keyed is a job of which one may run at once with its key.
func keyed(typ, queue string, key int) client.Submission {
	return client.Submission{Type: typ, Queue: queue, Concurrency: []job.Concurrency{{Key: fmt.Sprint("key-", key), Limit: 1}}}
}

// keys compares the rate of jobs with keys of their own with that of plain ones, while the
// limits of as many other keys are full and jobs wait for them.
func keys(ctx context.Context, n *node) error {
	const full, measured, runs = 5000, 20_000, 5
	var held, done atomic.Int64
	end := make(chan struct{})
	stopHolder, err := n.work(ctx, "holder", full, func(a *agent.Agent) {
		agent.Handle(a, "hold", func(ctx context.Context, _ *agent.Job[any]) (any, error) {
			held.Add(1)
			select {
			case <-end:
			case <-ctx.Done():
			}
			return nil, nil
		})
	})
	if err != nil {
		return err
	}
	defer stopHolder()
	defer close(end)
	stop, err := n.work(ctx, "worker", 250, func(a *agent.Agent) {
		agent.Handle(a, "quick", func(context.Context, *agent.Job[any]) (any, error) { done.Add(1); return nil, nil })
	})
	if err != nil {
		return err
	}
	defer stop()
	if err := n.submit(ctx, full, func(i int) client.Submission { return keyed("hold", "", 2*i) }); err != nil {
		return err
	}
	if err := reach(ctx, &held, full); err != nil {
		return err
	}
	if err := n.submit(ctx, full, func(i int) client.Submission { return keyed("quick", "", 2*i) }); err != nil {
		return err
	}
	took := func(make func(int) client.Submission) (float64, error) {
		if err := n.PauseQueue(ctx, "default", "to begin at once"); err != nil {
			return 0, err
		}
		before := done.Load()
		if err := n.submit(ctx, measured, make); err != nil {
			return 0, err
		}
		began := time.Now()
		if err := n.ResumeQueue(ctx, "default"); err != nil {
			return 0, err
		}
		err := reach(ctx, &done, before+measured)
		return time.Since(began).Seconds(), err
	}
	var plain, with []float64
	for range runs {
		x, err := took(func(int) client.Submission { return client.Submission{Type: "quick"} })
		if err != nil {
			return err
		}
		y, err := took(func(i int) client.Submission { return keyed("quick", "", 2*(i%full)+1) })
		if err != nil {
			return err
		}
		plain, with = append(plain, x), append(with, y)
	}
	say("10,000 keys, half of them full: time per job, against plain jobs", median(with)/median(plain), 1.25, "×")
	return nil
}

// turns has a tenant with very many jobs, and looks at how long another one waits for its
// first, and how soon a weight shows.
func turns(ctx context.Context, n *node) error {
	const many, long = 1_000_000, 20 * time.Millisecond
	type mark struct {
		tenant string
		at     time.Time
	}
	marks := make(chan mark, many)
	stop, err := n.work(ctx, "worker", 8, func(a *agent.Agent) {
		agent.Handle(a, "work", func(_ context.Context, j *agent.Job[string]) (any, error) {
			marks <- mark{j.Args, time.Now()}
			time.Sleep(long)
			return nil, nil
		})
	})
	if err != nil {
		return err
	}
	defer stop()
	of := func(tenant string) func(int) client.Submission {
		return func(int) client.Submission {
			return client.Submission{Type: "work", Payload: tenant, FairnessKey: tenant}
		}
	}
	if err := n.submit(ctx, many, of("big")); err != nil {
		return err
	}
	var waits []float64
	for i := range 20 {
		tenant := fmt.Sprint("small-", i)
		began := time.Now()
		if _, err := n.Submit(ctx, of(tenant)(0)); err != nil {
			return err
		}
		for m := range marks {
			if m.tenant == tenant {
				waits = append(waits, float64(m.at.Sub(began))/float64(long))
				break
			}
		}
	}
	say("a tenant with a million waiting jobs delays the first one of another by", median(waits), 10, "×")

	if err := n.submit(ctx, 5000, of("other")); err != nil {
		return err
	}
	time.Sleep(2 * time.Second)
	for len(marks) > 0 {
		<-marks
	}
	began := time.Now()
	if _, err := n.SetLimit(ctx, job.Limit{Key: "other", Weight: 7}); err != nil {
		return err
	}
	// Of the last sixteen starts at least twelve are the other's, which had every second.
	last := []string{}
	for m := range marks {
		last = append(last, m.tenant)
		count := 0
		for _, x := range last[max(0, len(last)-16):] {
			if x == "other" {
				count++
			}
		}
		if count >= 12 {
			say("a changed weight shows after", m.at.Sub(began).Seconds(), 1, "s")
			return nil
		}
		if time.Since(began) > 20*time.Second {
			return errors.New("the weight does not show within 20 s")
		}
	}
	return nil
}

// redrive retries very many dead letters at once, while others submit jobs.
func redrive(ctx context.Context, n *node) error {
	const many = 100_000
	var failed, done atomic.Int64
	var good atomic.Bool
	stop, err := n.work(ctx, "worker", 250, func(a *agent.Agent) {
		agent.Handle(a, "bad", func(context.Context, *agent.Job[any]) (any, error) {
			if good.Load() {
				done.Add(1)
				return nil, nil
			}
			failed.Add(1)
			return nil, agent.Permanent(errors.New("the other side is down"))
		})
	})
	if err != nil {
		return err
	}
	defer stop()
	stopOther, err := n.work(ctx, "other", 4, func(a *agent.Agent) {
		agent.Handle(a, "ping", func(context.Context, *agent.Job[any]) (any, error) { return nil, nil })
	})
	if err != nil {
		return err
	}
	defer stopOther()
	if err := n.submit(ctx, many, func(int) client.Submission { return client.Submission{Type: "bad"} }); err != nil {
		return err
	}
	if err := reach(ctx, &failed, many); err != nil {
		return err
	}
	time.Sleep(3 * time.Second)
	quiet, err := n.latencies(ctx, func(i int) (bool, error) { return i < 300, nil })
	if err != nil {
		return err
	}
	good.Store(true)
	began := time.Now()
	o, err := n.StartOperation(ctx, client.Bulk{Action: job.BulkRetry, Filter: client.Filter{Types: []string{"bad"}, States: []job.State{job.Failed}}})
	if err != nil {
		return err
	}
	busy, err := n.latencies(ctx, func(int) (bool, error) {
		o, err = n.Operation(ctx, o.ID, 0)
		return err == nil && o.State == job.OperationRunning, err
	})
	if err != nil {
		return err
	}
	fmt.Printf("%-72s %9.4g s\n", "100,000 dead letters are retried in", time.Since(began).Seconds())
	if err := reach(ctx, &done, many); err != nil {
		return err
	}
	say("of these are left", float64(many-o.Done)+float64(done.Load()-many), 0, "")
	say("other jobs take meanwhile, against before", median(busy)/median(quiet), 2, "×")
	return nil
}

var resident = regexp.MustCompile(`(?m)^process_resident_memory_bytes (.*)$`)

// waiting has ten million jobs wait that name 100,000 keys.
func waiting(ctx context.Context, n *node) error {
	const many, keys = 10_000_000, 100_000
	if err := n.submit(ctx, many, func(i int) client.Submission { return keyed("quick", "", i%keys) }); err != nil {
		return err
	}
	memory := func(when string) error {
		text, err := get(ctx, n.url()+"/metrics")
		if err != nil {
			return err
		}
		x, err := strconv.ParseFloat(resident.FindStringSubmatch(text)[1], 64)
		say("10 million waiting jobs with 100,000 keys, "+when+": memory", x/1e6, 500, "MB")
		return err
	}
	time.Sleep(10 * time.Second) // they wait, and nobody does anything
	if err := memory("all submitted"); err != nil {
		return err
	}
	if err := n.stop(); err != nil {
		return err
	}
	took, err := n.start(ctx)
	if err != nil {
		return err
	}
	say("restart until it is ready", took.Seconds(), 2, "s")
	var times []float64
	for range 20 {
		began := time.Now()
		if _, err := get(ctx, n.url()+"/v1/jobs?state=pending&limit=50"); err != nil {
			return err
		}
		times = append(times, float64(time.Since(began).Microseconds())/1000)
	}
	say("GET /v1/jobs?state=pending&limit=50", median(times), 20, "ms")
	var done atomic.Int64
	stop, err := n.work(ctx, "worker", 250, func(a *agent.Agent) {
		agent.Handle(a, "quick", func(context.Context, *agent.Job[any]) (any, error) { done.Add(1); return nil, nil })
	})
	if err != nil {
		return err
	}
	defer stop()
	if err := reach(ctx, &done, keys); err != nil {
		return err
	}
	return memory("while agents execute them")
}
