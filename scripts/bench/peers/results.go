package main

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"
)

// trial is one measurement of one row.
type trial struct {
	row
	Time   time.Time
	Failed bool `json:",omitempty"`
	// Jobs is the number of verified jobs, including those outside the measured time.
	Jobs int
	// Rate is in jobs per second. ServerMicros is the servers' CPU time per job.
	Rate, ServerMicros float64
	// WorkerMiB is the memory of a Node.js or Python worker's processes at the end of the trial.
	WorkerMiB float64 `json:",omitempty"`
	// P50Millis and P99Millis are set if the shape measures latency. Rate is then the shape's own.
	P50Millis, P99Millis float64 `json:",omitempty"`
}

// headline returns the trial's main result, with its unit.
func (t trial) headline() string {
	if t.P50Millis > 0 {
		return fmt.Sprintf("p50 %.2f ms, p99 %.2f ms", t.P50Millis, t.P99Millis)
	}
	return fmt.Sprintf("%7.0f jobs/s", t.Rate)
}

// results is the content of the results file.
type results struct {
	// Setup describes the machine and the versions.
	Setup  string
	Trials []trial
}

const publishedDocument = "docs/internals/comparison.md"

func chartFile(document string) string {
	if document == publishedDocument {
		return "docs/images/comparison.svg"
	}
	return strings.TrimSuffix(document, ".md") + ".svg"
}

func performanceFile(document string) string {
	if document == publishedDocument {
		return "docs/internals/performance.md"
	}
	return strings.TrimSuffix(document, ".md") + "-orrery.md"
}

func resultsFile(document string) string { return strings.TrimSuffix(document, ".md") + ".json" }

func (r *results) load(document string) error {
	data, err := os.ReadFile(resultsFile(document))
	if err != nil {
		return err
	}
	return json.Unmarshal(data, r)
}

// save writes the results file and renders the chart, the document and the performance page.
func (r *results) save(document string) error {
	data, err := json.MarshalIndent(r, "", " ")
	if err != nil {
		return err
	}

	file := resultsFile(document)
	if err := os.WriteFile(file+".tmp", append(data, '\n'), 0o644); err != nil {
		return err
	}
	if err := os.Rename(file+".tmp", file); err != nil {
		return err
	}

	if err := os.WriteFile(chartFile(document), []byte(r.renderChart()), 0o644); err != nil {
		return err
	}
	return errors.Join(writeSection(document, r.render()), writeSection(performanceFile(document), r.renderOrrery()))
}

// nextOrder returns the rows of a table in the opposite order of its previous round.
func (r *results) nextOrder(rows []row) []row {
	rows = slices.Clone(rows)
	if r.summarize(rows[0]).trials()%2 == 1 {
		slices.Reverse(rows)
	}
	return rows
}

// summary holds the trials of one row. The slices are sorted.
type summary struct {
	rates, micros, workerMiB []float64
	p50Millis, p99Millis     []float64
	failures                 int
}

// trials returns the number of trials, including the failed ones.
func (s summary) trials() int { return len(s.rates) + s.failures }

func (r *results) summarize(id row) (s summary) {
	for _, t := range r.Trials {
		if t.row != id {
			continue
		}
		if t.Failed {
			s.failures++
			continue
		}

		s.rates = append(s.rates, t.Rate)
		s.micros = append(s.micros, t.ServerMicros)
		s.workerMiB = append(s.workerMiB, t.WorkerMiB)
		s.p50Millis = append(s.p50Millis, t.P50Millis)
		s.p99Millis = append(s.p99Millis, t.P99Millis)
	}

	slices.Sort(s.rates)
	slices.Sort(s.micros)
	slices.Sort(s.workerMiB)
	slices.Sort(s.p50Millis)
	slices.Sort(s.p99Millis)
	return s
}

func median(sorted []float64) float64 {
	return (sorted[(len(sorted)-1)/2] + sorted[len(sorted)/2]) / 2
}

// describeSetup returns the text for results.Setup.
func describeSetup(ctx context.Context, duration time.Duration) (string, error) {
	binary, err := os.ReadFile(os.Getenv("ORRERY_BINARY"))
	if err != nil {
		return "", fmt.Errorf("read ORRERY_BINARY: %w", err)
	}
	versions := []string{fmt.Sprintf("Orrery's SDKs at `%s`, a server binary with SHA-256 `%.6x`",
		os.Getenv("PEERS_REVISION"), sha256.Sum256(binary))}

	for _, program := range []string{"nats-server", "postgres", "redis-server", "node", "python", "celery"} {
		output, err := exec.CommandContext(ctx, program, "--version").Output()
		if err != nil {
			return "", fmt.Errorf("%s --version: %w", program, err)
		}
		version := regexp.MustCompile(`\d+(\.\d+)+`).Find(output)
		versions = append(versions, fmt.Sprintf("`%s@%s`", program, version))
	}

	if info, ok := debug.ReadBuildInfo(); ok {
		for _, module := range info.Deps {
			name := strings.TrimPrefix(module.Path, "github.com/")
			if hasWord("riverqueue/river hibiken/asynq nats-io/nats.go", name) {
				versions = append(versions, "`"+name+"@"+module.Version+"`")
			}
		}
	}
	for name := range strings.FieldsSeq(os.Getenv("PEERS_NPM_PACKAGES")) {
		versions = append(versions, "`"+name+"`")
	}

	cpu := "an unknown CPU"
	info, err := os.ReadFile("/proc/cpuinfo")
	if match := regexp.MustCompile(`model name\s*: (.*)`).FindSubmatch(info); match != nil {
		cpu = string(match[1])
	}

	durations := fmt.Sprintf("Trials were measured for %s, except for steps (%s), fan-out (at least %[2]s), latency (about %s) "+
		"and the backlog (until it was empty).", duration, slowJobTimeFactor*duration, latencyTimeFactor*duration)
	return fmt.Sprintf("All processes shared %d cores of %s. %s\n\nVersions: %s.",
		runtime.NumCPU(), cpu, durations, strings.Join(versions, ", ")), err
}
