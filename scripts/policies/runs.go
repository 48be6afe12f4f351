//go:build ignore

package main

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// three is a run of three steps that do nothing.
const three = "workflow: three\nsteps: [{job: nothing}, {job: nothing}, {job: nothing}]\n"

// put stores a workflow.
func (n *node) put(ctx context.Context, name, text string) error {
	_, err := n.PutWorkflow(ctx, name, []byte(text), client.Condition{})
	return err
}

// alone runs a workflow many times, one after another, and returns how long one takes (p50, in milliseconds).
func (n *node) alone(ctx context.Context, workflow string, count int) (float64, error) {
	times := make([]float64, count)
	for i := range times {
		began := time.Now()
		r, err := n.StartRun(ctx, workflow, nil, client.RunOptions{})
		if err == nil {
			r, err = n.WaitRun(ctx, r.ID)
		}
		if err == nil && r.State != job.RunCompleted {
			err = fmt.Errorf("run %d has %s: %+v", r.ID, r.State, r.Error)
		}
		if err != nil {
			return 0, err
		}
		times[i] = time.Since(began).Seconds() * 1000
	}
	return median(times), nil
}

// begin begins many runs of a workflow.
func (n *node) begin(ctx context.Context, workflow string, count int) error {
	const most, senders = 500, 8
	var all sync.WaitGroup
	errs := make([]error, senders)
	for i := range senders {
		all.Go(func() {
			for range count / most / senders {
				if _, err := n.StartRuns(ctx, workflow, make([]client.RunStart, most)); err != nil {
					errs[i] = err
					return
				}
			}
		})
	}
	all.Wait()
	for _, err := range errs {
		if err != nil {
			return err
		}
	}
	return nil
}

// metric returns one that has no labels.
func (n *node) metric(ctx context.Context, name string) (float64, error) {
	text, err := get(ctx, n.url()+"/metrics")
	if err != nil {
		return 0, err
	}
	found := regexp.MustCompile(`(?m)^` + name + ` (.*)$`).FindStringSubmatch(text)
	if found == nil {
		return 0, fmt.Errorf("there is no metric %s", name)
	}
	return strconv.ParseFloat(found[1], 64)
}

// runs has 100,000 runs wait and a million end, and looks at what that costs the next ones.
func runs(ctx context.Context, n *node) error {
	const waiting, stored, alone = 100_000, 1_000_000, 300
	stop, err := n.work(ctx, "worker", 100, func(a *agent.Agent) {
		agent.Handle(a, "nothing", func(context.Context, *agent.Job[any]) (any, error) { return nil, nil })
	})
	if err != nil {
		return err
	}
	defer stop()
	for name, text := range map[string]string{
		"three":  three,
		"waits":  "workflow: waits\nsteps: [{wait: {signal: go}}]\n",
		"stored": "workflow: stored\nsteps: [{set: 1}]\n",
	} {
		if err := n.put(ctx, name, text); err != nil {
			return err
		}
	}
	// The first ones fill caches.
	if _, err := n.alone(ctx, "three", alone); err != nil {
		return err
	}
	before, err := n.alone(ctx, "three", alone)
	if err != nil {
		return err
	}
	if err := n.waits(ctx, waiting); err != nil {
		return err
	}
	with, err := n.alone(ctx, "three", alone)
	if err != nil {
		return err
	}
	say("a run of three steps while 100,000 others wait, against none", with/before, 1.25, "×")
	began := time.Now()
	if err := n.begin(ctx, "stored", stored); err != nil {
		return err
	}
	fmt.Printf("(a million runs without jobs took %.0f s)\n", time.Since(began).Seconds())
	time.Sleep(10 * time.Second)
	if with, err = n.alone(ctx, "three", alone); err != nil {
		return err
	}
	say("a run of three steps with a million that have ended, against none", with/before, 1.5, "×")
	for _, path := range []string{"/v1/runs?limit=50", "/v1/runs?limit=50&workflow=three", "/v1/runs?limit=50&state=running", "/v1/workflows"} {
		took, err := n.times(ctx, 20, func() string { return path })
		if err != nil {
			return err
		}
		say("GET "+path+" with a million runs", took, 20, "ms")
	}
	return nil
}

// waits has many runs wait for a signal, and says what each costs.
func (n *node) waits(ctx context.Context, count int) error {
	idle := func(quiet time.Duration) (memory, cpu float64, err error) {
		time.Sleep(quiet)
		before, err := n.metric(ctx, "process_cpu_seconds_total")
		if err != nil {
			return 0, 0, err
		}
		time.Sleep(quiet)
		if cpu, err = n.metric(ctx, "process_cpu_seconds_total"); err != nil {
			return 0, 0, err
		}
		memory, err = n.metric(ctx, "process_resident_memory_bytes")
		return memory, 100 * (cpu - before) / quiet.Seconds(), err
	}
	memory, cpu, err := idle(15 * time.Second)
	if err != nil {
		return err
	}
	if err := n.begin(ctx, "waits", count); err != nil {
		return err
	}
	// Longer than from one sweep to the next: the first reads what is new, and the second is measured.
	more, busy, err := idle(70 * time.Second)
	if err != nil {
		return err
	}
	say("each of 100,000 runs that wait: memory", (more-memory)/float64(count), 2000, "B")
	say("all of them: processor, beside that of the idle node", busy-cpu, 0.5, "%")
	return nil
}

// items has a step do something for 100,000 items, beside runs of three steps.
func items(ctx context.Context, n *node) error {
	const many, bad = 100_000, 1000
	done := make([]atomic.Int32, many)
	var mended atomic.Bool
	stop, err := n.work(ctx, "worker", 200, func(a *agent.Agent) {
		agent.Handle(a, "nothing", func(context.Context, *agent.Job[any]) (any, error) { return nil, nil })
		agent.Handle(a, "item", func(_ context.Context, j *agent.Job[int]) (any, error) {
			if j.Args%(many/bad) == 7 && !mended.Load() {
				return nil, agent.Permanent(fmt.Errorf("%d is broken", j.Args))
			}
			done[j.Args].Add(1)
			return nil, nil
		})
	})
	if err != nil {
		return err
	}
	defer stop()
	loop := fmt.Sprintf("workflow: loop\nsteps: [{id: each, foreach: '${{ range(%d) }}', limit: 100, tolerate: %d, job: item, with: '${{ item }}'}]\n", many, bad-1)
	for name, text := range map[string]string{"three": three, "loop": loop} {
		if err := n.put(ctx, name, text); err != nil {
			return err
		}
	}
	if _, err := n.alone(ctx, "three", 100); err != nil {
		return err
	}
	before, err := n.alone(ctx, "three", 100)
	if err != nil {
		return err
	}
	began := time.Now()
	r, err := n.StartRun(ctx, "loop", nil, client.RunOptions{})
	if err != nil {
		return err
	}
	var with []float64
	for {
		x, err := n.alone(ctx, "three", 10)
		if err != nil {
			return err
		}
		if r, err = n.Run(ctx, r.ID); err != nil {
			return err
		}
		if r.State.Ended() {
			break
		}
		with = append(with, x)
	}
	if r.State != job.RunFailed {
		return fmt.Errorf("the run has %s", r.State)
	}
	fmt.Printf("(100,000 items took %.1f s; a run alone %.1f ms, beside them %.1f ms)\n", time.Since(began).Seconds(), before, median(with))
	say("a run of three steps beside 100,000 items, 100 at once, against alone", median(with)/before, 2, "×")
	memory, err := n.metric(ctx, "process_resident_memory_bytes")
	if err != nil {
		return err
	}
	say("memory then", memory/1e6, 300, "MB")

	mended.Store(true)
	began = time.Now()
	if r, err = n.RetryRun(ctx, r.ID, nil); err == nil {
		r, err = n.WaitRun(ctx, r.ID)
	}
	if err != nil {
		return err
	}
	say("the 1,000 that failed, done again", time.Since(began).Seconds(), 5, "s")
	for i := range done {
		if times := done[i].Load(); times != 1 || r.State != job.RunCompleted {
			return fmt.Errorf("item %d was done %d times, the run has %s", i, times, r.State)
		}
	}
	return n.stopped(ctx, "loop")
}

// stopped cancels a run in its middle.
func (n *node) stopped(ctx context.Context, workflow string) error {
	r, err := n.StartRun(ctx, workflow, nil, client.RunOptions{})
	if err != nil {
		return err
	}
	time.Sleep(2 * time.Second)
	began := time.Now()
	if r, err = n.CancelRun(ctx, r.ID, "to see how long it takes"); err == nil {
		r, err = n.WaitRun(ctx, r.ID)
	}
	if err == nil && r.State != job.RunCancelled {
		err = fmt.Errorf("the run has %s", r.State)
	}
	say("cancel a run in the middle of 100,000 items", time.Since(began).Seconds(), 5, "s")
	return err
}
