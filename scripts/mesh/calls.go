//go:build ignore

package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// report is what `orrery bench --json` says, as far as it is used here.
type report struct {
	Rate    float64 `json:"jobs_per_second"`
	Latency []struct {
		Name string
		P50  float64 `json:"p50_ms"`
		P99  float64 `json:"p99_ms"`
	} `json:"latency"`
	Nodes []struct {
		CPUs float64 `json:"cpus"`
	} `json:"nodes"`
	Bench float64 `json:"bench_cpus"`
	Idle  struct {
		Bytes float64 `json:"bytes_per_agent"`
		CPUs  float64 `json:"cpus"`
	} `json:"idle_agents"`
}

// bench runs `orrery bench` against the cluster.
func (c *cluster) bench(ctx context.Context, args ...string) (*report, error) {
	cmd := exec.CommandContext(ctx, c.orrery(), append([]string{"bench", "--json", "--addr", strings.Join(c.urls(), ",")}, args...)...)
	var said strings.Builder
	cmd.Stderr = &said
	text, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("orrery bench %s: %w\n%s", strings.Join(args, " "), err, &said)
	}
	r := new(report)
	return r, json.Unmarshal(text, r)
}

// half of the round trips that are promised per second.
const half = 10_000

// calls measures round trips over 100 agents, with the load and the handlers on the same processors.
func calls(ctx context.Context, c *cluster) error {
	r, err := c.bench(ctx, "calls", "--agents", "100", "--connections", "64", "--duration", "10s")
	if err != nil {
		return err
	}
	tell("calls over 100 agents on one node, 64 callers with a connection each", r.Rate, "/s")
	tell("  processor time of the node for one", r.Nodes[0].CPUs/r.Rate*1e6, "µs")
	tell("  processor time of callers and agents for one", r.Bench/r.Rate*1e6, "µs")
	if r, err = c.bench(ctx, "calls", "--agents", "100", "--connections", "64", "--shared", "4", "--duration", "10s"); err != nil {
		return err
	}
	least("the same callers share four connections", r.Rate, 2*half, "/s")
	tell("  processor time of the node for one", r.Nodes[0].CPUs/r.Rate*1e6, "µs")
	tell("  processor time of callers and agents for one", r.Bench/r.Rate*1e6, "µs")
	if r, err = c.bench(ctx, "calls", "--agents", "100", "--connections", "64", "--shared", "4", "--duration", "10s", "--rate", strconv.Itoa(half)); err != nil {
		return err
	}
	tell("  at 10,000/s: p50", r.Latency[0].P50, "ms")
	most("  at 10,000/s: p99", r.Latency[0].P99, 5, "ms")
	return nil
}

// peers measures the same beside request-reply of NATS, in turn.
func peers(ctx context.Context, c *cluster) error {
	cmd := exec.CommandContext(ctx, filepath.Join(c.programs, "peers"), "--programs", c.programs, "--dir", c.dir,
		"--only", "orrery,orrery-http,nats", "--loads", "calls", "--runs", "3", "--duration", "5s")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	return cmd.Run()
}

// idle measures what agents cost that have nothing to do.
func idle(ctx context.Context, c *cluster) error {
	const look = 10 * time.Second
	before, err := c.metric(ctx, "process_cpu_seconds_total")
	if err != nil {
		return err
	}
	time.Sleep(look)
	after, err := c.metric(ctx, "process_cpu_seconds_total")
	if err != nil {
		return err
	}
	alone := (after - before) / look.Seconds() // what the nodes say to each other
	r, err := c.bench(ctx, "idle-agents", "--agents", strconv.Itoa(c.agents), "--duration", "30s")
	if err != nil {
		return err
	}
	most(fmt.Sprintf("%d idle agents on three nodes: memory of all nodes for each", c.agents), r.Idle.Bytes/1000, 40, "kB")
	most("  their heartbeats: processors of all nodes, in % of one", (r.Idle.CPUs-alone)*100, 5, "%")
	return nil
}
