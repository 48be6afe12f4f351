package bench

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

func TestConfig(t *testing.T) {
	for _, tt := range []struct {
		name string
		cfg  Config
		want string // part of the error; "" when it is fine
	}{
		{"submit", Config{Mode: ModeSubmit}, ""},
		{"no mode", Config{}, "there is no mode"},
		{"a payload without room for the time", Config{Mode: ModeSubmit, PayloadBytes: 17}, "it must be 18 to"},
		{"a payload that no node takes", Config{Mode: ModeSubmit, PayloadBytes: job.MaxPayloadBytes + 1}, "it must be 18 to"},
		{"too large a batch", Config{Mode: ModeSubmit, BatchSize: job.MaxBatchJobs + 1}, "it must be 1 to"},
		{"too large a request", Config{Mode: ModeSubmit, BatchSize: 1000, PayloadBytes: 100_000}, "larger than a request may be"},
		{"a window that no batch fits into", Config{Mode: ModeEndToEnd, MaxJobsInFlight: 10}, "could never be sent"},
		{"a rate that is none", Config{Mode: ModeSubmit, OpenLoopJobsPerSecond: -1}, "the rate is"},
		{"a rate where it means nothing", Config{Mode: ModeProcess, OpenLoopJobsPerSecond: 1}, "has no rate"},
		{"less than no jobs", Config{Mode: ModeSubmit, TotalJobs: -1}, "number of jobs"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			_, err := tt.cfg.validateWithDefaults()
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v, want %q", err, tt.want)
			}
			if _, usage := errors.AsType[*UsageError](err); usage != (err != nil) {
				t.Errorf("not a usage error: %v", err)
			}
		})
	}
}

// TestRetentionDefault: what is counted at the end must still be there.
func TestRetentionDefault(t *testing.T) {
	c := Config{Mode: ModeEndToEnd, Duration: time.Hour}.WithModeDefaults()
	if c.JobRetention < 2*time.Hour {
		t.Errorf("jobs of an hour are kept for %s", c.JobRetention)
	}
	if c := (Config{Mode: ModeSubmit, KeepJobs: true}).WithModeDefaults(); c.JobRetention != 0 {
		t.Errorf("jobs that shall be kept are deleted after %s", c.JobRetention)
	}
}

// TestRequestTemplate reads a rendered request as a node does.
func TestRequestTemplate(t *testing.T) {
	template := newRequestTemplate(templateConfig{
		host: "node:7700", basePath: "/prefix", token: "secret", requestIDPrefix: "bench-x-3", queue: "bench-x",
		jobRetention: 90 * time.Second, jobCount: 3, payloadBytes: 100, useBatchEndpoint: true,
	})
	for _, due := range []time.Duration{0, 1, 20 * time.Second, 100 * 24 * time.Hour} {
		template.fill(42, due)
		req, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(template.raw)))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(req.Body)
		if err != nil {
			t.Fatal(err)
		}
		var jobs []struct {
			Type, Queue, Retention string
			Payload                job.JSON
		}
		if err := json.Unmarshal(body, &jobs); err != nil || len(jobs) != 3 {
			t.Fatalf("%d jobs, %v: %s", len(jobs), err, body)
		}
		for _, j := range jobs {
			at, ok := parsePayloadTimestamp(j.Payload)
			if !ok || at != due || len(j.Payload) != 100 || j.Type != JobType || j.Queue != "bench-x" || j.Retention != "1m30s" {
				t.Errorf("job %+v; its time is %s, want %s", j, at, due)
			}
		}
		if req.URL.Path != "/prefix/v1/jobs/batch" || req.Host != "node:7700" || req.Header.Get("Authorization") != "Bearer secret" {
			t.Errorf("request %+v", req)
		}
		if id := req.Header.Get("Orrery-Request-Id"); id != "bench-x-3-0000000000000042" {
			t.Errorf("id %q", id)
		}
	}
}

func TestParseTimestampRejectsForeignPayloads(t *testing.T) {
	for _, payload := range []string{"", `""`, `"000000000000001`, `"00000000000000x1"`, `{"a":"0000000000000001"}`} {
		if at, ok := parsePayloadTimestamp([]byte(payload)); ok {
			t.Errorf("%s has the time %s", payload, at)
		}
	}
}

func TestTimeRange(t *testing.T) {
	var r timeRange
	if r.contains(0) {
		t.Error("a time that has not begun has a moment")
	}
	r.set(10, 20)
	r.endNoLaterThan(30)
	for at, want := range map[time.Duration]bool{9: false, 10: true, 19: true, 20: false} {
		if r.contains(at) != want {
			t.Errorf("%d: %v", at, r.contains(at))
		}
	}
	if r.endNoLaterThan(5); r.length() != 0 {
		t.Errorf("cut before it began, it is %d long", r.length())
	}
}
