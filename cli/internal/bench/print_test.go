package bench

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cli/internal/output"
)

func TestBenchNumberFormats(t *testing.T) {
	for n, want := range map[int64]string{0: "0", 7: "7", 999: "999", 1000: "1,000", 1234567: "1,234,567", -12345: "-12,345"} {
		if got := output.FormatThousands(n); got != want {
			t.Errorf("FormatThousands(%d) = %q, want %q", n, got, want)
		}
	}
	for ms, want := range map[float64]string{0: "0.00", 0.456: "0.46", 9.99: "9.99", 12.34: "12.3", 123.4: "123", 12345.6: "12,346"} {
		if got := formatMillis(ms); got != want {
			t.Errorf("formatMillis(%g) = %q, want %q", ms, got, want)
		}
	}
}

// TestPrintBenchReport checks that the output includes every warning about unreliable results.
func TestPrintBenchReport(t *testing.T) {
	var out bytes.Buffer
	err := PrintReport(&output.Printer{Stdout: &out}, &Report{
		Mode: ModeEndToEnd, ClusterSize: 3, OpenLoop: true, TargetJobsPerSecond: 5000, Connections: 16, BatchSize: 10, PayloadBytes: 200, AgentCount: 4, SlotsPerAgent: 64,
		MeasuredSeconds: 10, MeasuredJobs: 45_000, JobsPerSecond: 4500, LateRequests: 1200, UnsentRequests: 300, ThrottledRequests: 2, Interrupted: true,
		Latency:      []LatencySummary{{Name: "start", Count: 45_000, P50Millis: 0.5, P90Millis: 1.25, P99Millis: 12.5, P999Millis: 125, MaxMillis: 1250}},
		ErrorsByKind: map[string]ErrorCount{"429 overloaded": {Count: 2, FirstMessage: "slower"}, "connection lost": {Count: 1, FirstMessage: "EOF\x1b"}},
		NodeUsages:   []NodeUsage{{Addr: "http://10.0.0.1:7700", IsLeader: true, CPUCoresUsed: 1.5}},
		CountCheck:   JobCountCheck{AckedJobs: 46_000, UnknownOutcomeJobs: 1, RepeatedAttempts: 3, Consistent: true, ServerJobsByState: map[job.State]int64{job.Completed: 46_001}},
		Caveats:      []string{"something else ran"},
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"bench e2e: 3 nodes, open loop of 5,000 jobs/s, 16 connections, batches of 10 jobs with 200 B, 4 agents with 64 slots\n",
		"4,500 jobs/s: 45,000 recorded in 10s\n",
		"the cluster could not keep up: 1,200 requests sent more than 10 ms late, 300 requests never sent\n",
		"the cluster throttled requests (429) 2 times\n",
		"handler starts  45,000  0.50  1.25  12.5  125    1,250\n",
		"10.0.0.1:7700 (leader)  1.50 ",
		"error: 429 overloaded, 2 times: slower\n",
		"error: connection lost, once: EOF·\n",
		"note: something else ran\n",
		"note: interrupted;",
		"the cluster's counts agree: 46,000 acknowledged, 1 with an unknown outcome, 46,001 completed, 3 executed again\n",
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("output does not contain %q:\n%s", want, &out)
		}
	}
}

func TestBenchProgress(t *testing.T) {
	var out bytes.Buffer
	line := NewProgressLine(&output.Printer{Stderr: &out})
	line.Update(Progress{Stage: "submitting"})
	line.Clear()
	if out.Len() != 0 {
		t.Errorf("got output %q on a non-terminal, want none", &out)
	}
	line.enabled = true
	line.Update(Progress{Stage: "submitting", StageElapsed: 3 * time.Second, StageDuration: 11 * time.Second, CompletedCount: 45678, CompletedPerSecond: 15226.4, P99Millis: 4.321, ErrorCount: 1, OutstandingJobs: 12})
	line.Update(Progress{Stage: "short"})
	line.Clear()
	lines := strings.Split(out.String(), "\r")
	want := []string{"", "submitting  3s of 11s  45,678  15,226/s  p99 4.32 ms  12 waiting  1 error", "short  0s  0  0/s", "", ""}
	if len(lines) != len(want) {
		t.Fatalf("%q", lines)
	}
	for i := range want {
		if strings.TrimRight(lines[i], " ") != want[i] {
			t.Errorf("line %d is %q, want %q", i, lines[i], want[i])
		}
	}
	if len(lines[2]) < len(want[1]) {
		t.Errorf("line %q is too short to overwrite the previous line", lines[2])
	}
}
