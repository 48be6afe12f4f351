//go:build ignore

package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/processtest"
)

// waitTimeout is the longest time to wait for a node.
const waitTimeout = 2 * time.Minute

// pollInterval is the time between readiness checks. Startup times can therefore be measured no
// more precisely than this.
const pollInterval = time.Millisecond

// awaitReady waits until every node is ready.
func awaitReady(urls []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	for _, url := range urls {
		if err := pollUntilReady(ctx, url); err != nil {
			return err
		}
	}
	return nil
}

func pollUntilReady(ctx context.Context, url string) error {
	for {
		err := processtest.CheckReady(ctx, url)
		if err == nil {
			return nil
		}
		if !ctxutil.Sleep(ctx, pollInterval) {
			return fmt.Errorf("%s is not ready after %s: %w", url, waitTimeout, errors.Join(err, ctx.Err()))
		}
	}
}

// measureDevStartup starts `orrery dev` in a new directory, and prints the time until it is ready
// and the time until its first job completes.
func measureDevStartup(args []string) error {
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	data, err := os.MkdirTemp(args[1], "dev")
	if err != nil {
		return err
	}
	defer os.RemoveAll(data)
	free, err := processtest.FreePorts(1)
	if err != nil {
		return err
	}
	port := free[0]
	cmd := exec.CommandContext(ctx, args[0], "dev", "--data", filepath.Join(data, "data"), "--http", "127.0.0.1:"+port)
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 10 * time.Second
	var stderr strings.Builder
	cmd.Stderr = &stderr
	url := "http://127.0.0.1:" + port
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return err
	}
	defer func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait()
	}()
	if err := pollUntilReady(ctx, url); err != nil {
		return fmt.Errorf("%w\n%s", err, &stderr)
	}
	ready := time.Since(start)
	if err := runFirstJob(ctx, url); err != nil {
		return err
	}
	fmt.Printf("ready_ms %.2f\nfirst_job_ms %.2f\n", milliseconds(ready), milliseconds(time.Since(start)))
	return nil
}

func runFirstJob(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, url+"/v1/jobs", strings.NewReader(`{"type":"echo","payload":1}`))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("Prefer", "wait=30")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	var j struct{ State string }
	if err := json.NewDecoder(resp.Body).Decode(&j); err != nil {
		return err
	}
	if j.State != "completed" {
		return fmt.Errorf("the first job is %q, want completed", j.State)
	}
	return nil
}

// printNodeUsage prints a node's current resident memory and database size, in bytes.
func printNodeUsage(args []string) error {
	resp, err := http.Get(args[0] + "/metrics")
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	names := map[string]string{"process_resident_memory_bytes": "rss", "orrery_fsm_database_bytes": "database"}
	for s := bufio.NewScanner(resp.Body); s.Scan(); {
		name, value, _ := strings.Cut(s.Text(), " ")
		if as, ok := names[name]; ok {
			f, err := strconv.ParseFloat(value, 64)
			if err != nil {
				return err
			}
			fmt.Printf("%s %.0f\n", as, f)
		}
	}
	return nil
}

// jobsPerSecondPattern matches the rate that the Go benchmarks report.
var jobsPerSecondPattern = regexp.MustCompile(`([0-9.e+]+) jobs/s`)

// printGoBenchRate reads the output of `go test -bench` from stdin and prints the number of jobs
// per second that it reports.
func printGoBenchRate([]string) error {
	b, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	m := jobsPerSecondPattern.FindSubmatch(b)
	if m == nil {
		return fmt.Errorf("the benchmark's output contains no rate:\n%s", b)
	}
	fmt.Printf("rate %s\n", m[1])
	return nil
}
