//go:build ignore

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/orrery-io/orrery/cli/internal/bench"
	"github.com/orrery-io/orrery/httpapi"
	"github.com/orrery-io/orrery/internal/workflow"
)

// speed measures runs beside jobs on one node, and how long a large definition takes to check.
func speed(ctx context.Context, n *node) error {
	if err := validation(); err != nil {
		return err
	}
	return n.rates(ctx, n.url(), "one node", 5, 15)
}

// speedOfThree measures runs beside jobs on a cluster of its own, while n idles.
func speedOfThree(ctx context.Context, n *node) (err error) {
	key := filepath.Join(n.data, "key")
	if err := exec.CommandContext(ctx, n.binary, "cluster", "key", "--out", key).Run(); err != nil {
		return fmt.Errorf("cluster key: %w", err)
	}
	addrs, err := freeAddresses(6)
	if err != nil {
		return err
	}
	var nodes []*node
	var urls []string
	for i, peer := range addrs[3:] {
		x := &node{binary: n.binary, addr: addrs[i]}
		if x.data, err = os.MkdirTemp(n.data, "node"); err != nil {
			return err
		}
		if err := x.launch("--cluster", peer, "--cluster-key-file", key, "--bootstrap-expect", "3", "--join", strings.Join(addrs[3:], ",")); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, x.stop()) }()
		nodes, urls = append(nodes, x), append(urls, x.url())
	}
	for _, x := range nodes {
		if _, err := x.ready(ctx); err != nil {
			return err
		}
	}
	return n.rates(ctx, strings.Join(urls, ","), "three nodes", 12, 40)
}

// rates runs `orrery bench workflows` and `orrery bench e2e`; p50 and p99 are bounds in milliseconds.
func (n *node) rates(ctx context.Context, addrs, where string, p50, p99 float64) error {
	measure := func(report any, args ...string) error {
		out, err := exec.CommandContext(ctx, n.binary, append([]string{"--addr", addrs, "--json", "bench"}, args...)...).Output()
		if e, ok := errors.AsType[*exec.ExitError](err); ok {
			return fmt.Errorf("bench %s: %s", args[0], e.Stderr)
		}
		return errors.Join(err, json.Unmarshal(out, report))
	}
	var runs bench.WorkflowReport
	var jobs bench.Report
	if err := measure(&runs, "workflows", "--runs", "30000"); err != nil {
		return err
	}
	if err := measure(&jobs, "e2e", "--duration", "5s"); err != nil {
		return err
	}
	fmt.Printf("(%s: %.0f runs/s, %.0f jobs/s)\n", where, runs.Rate, jobs.Rate)
	say(where+": jobs end to end for each run of three steps", jobs.Rate/runs.Rate, 6, "×")
	say(where+", idle: a run of three steps, p50", runs.P50, p50, "ms")
	say(where+", idle: a run of three steps, p99", runs.P99, p99, "ms")
	return nil
}

// validation checks a definition of 2,000 steps with three expressions each, as a node does.
func validation() error {
	source := []byte("workflow: large\ninput: {name: {type: string}}\nsteps:\n  - {id: s0, job: noop}\n")
	for i := 1; i < 2000; i++ {
		source = fmt.Appendf(source, `  - {id: s%d, job: noop, if: "${{ input.name != 'x%d' }}", with: ["${{ input.name }}", "${{ steps.s%d.output.n }}"]}`+"\n", i, i%20, i-1)
	}
	times := make([]float64, 9)
	for i := range times {
		began := time.Now()
		if d, problems := workflow.Parse(source, workflow.Options{Submission: httpapi.StepTemplate}); d == nil {
			return fmt.Errorf("the large definition: %s", problems[0].Message)
		}
		times[i] = time.Since(began).Seconds() * 1000
	}
	say("check a definition of 2,000 steps", median(times), 100, "ms")
	return nil
}
