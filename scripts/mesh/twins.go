//go:build ignore

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// twins measures how soon a connected agent hears what it should be, and looks for lost changes of
// many writers.
func twins(ctx context.Context, c *cluster) error {
	heard := make(chan int, 1<<16)
	err := c.work(ctx, agent.Config{Addrs: []string{c.nodes[1].url}, ID: "pump"}, func(a *agent.Agent) {
		agent.Twin(a, func(_ context.Context, desired map[string]int) (map[string]int, error) {
			heard <- desired["n"]
			return desired, nil
		})
	})
	if err != nil {
		return err
	}
	times := make([]time.Duration, 1000)
	for i := range times {
		began := time.Now()
		if _, err := c.at(i%3).PatchDesired(ctx, "pump", map[string]int{"n": i + 1}, client.Condition{}); err != nil {
			return err
		}
		for got := 0; got != i+1; {
			select {
			case got = <-heard:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		times[i] = time.Since(began)
	}
	tell("a change of the desired state, until the agent is called with it: p50", percentile(times, 50), "ms")
	most("  p99", percentile(times, 99), 50, "ms")

	const writers, changes = 64, 100
	began := time.Now()
	err = together(writers, writers, func(w int) error {
		at := c.at(w % 3)
		for i := range changes {
			if _, err := at.PatchDesired(ctx, "shared", map[string]int{fmt.Sprint("w", w): i + 1}, client.Condition{}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	took := time.Since(began)
	t, err := c.Twin(ctx, "shared")
	if err != nil {
		return err
	}
	var state map[string]int
	if err := json.Unmarshal(t.Desired.State, &state); err != nil {
		return err
	}
	lost := 0
	for w := range writers {
		lost += changes - state[fmt.Sprint("w", w)]
	}
	most("64 writers of one twin at three nodes, 100 changes each: lost", float64(lost), 0, "")
	tell("  changes", writers*changes/took.Seconds(), "/s")
	return nil
}
