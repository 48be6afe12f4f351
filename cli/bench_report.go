package cli

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/cli/internal/bench"
)

// printBenchReport writes a report for people.
func printBenchReport(a *app, r *bench.Report) error {
	a.printf("%s\n\n", benchTitle(r))
	var err error
	if r.Idle != nil {
		err = printIdleCost(a, r.Idle)
	} else {
		err = printThroughput(a, r)
	}
	if err = cmp.Or(err, printNodeUsage(a, r)); err != nil {
		return err
	}
	a.printf("\nthe bench itself used %.2f processors\n", r.BenchCPUs)
	for _, kind := range slices.Sorted(maps.Keys(r.Errors)) {
		t := r.Errors[kind]
		a.printf("error: %s, %s: %s\n", kind, occurrencesText(t.Count), sanitize(t.Example))
	}
	for _, note := range r.Notes {
		a.printf("note: %s\n", sanitize(note))
	}
	if r.Interrupted {
		a.printf("note: interrupted; the figures are about the time until then\n")
	}
	if r.Idle == nil && r.Mode != bench.Calls && r.Check.Consistent {
		a.printf("the cluster's counts agree: %s\n", countCheckText(&r.Check))
	}
	return nil
}

// benchTitle says what was measured.
func benchTitle(r *bench.Report) string {
	nodes := pluralize(r.Servers, "node")
	if r.Idle != nil {
		return fmt.Sprintf("bench %s: %s, held for %s, %s", r.Mode, pluralize(r.Agents, "agent"), formatSeconds(r.Seconds-r.Idle.ConnectSeconds), nodes)
	}
	text := fmt.Sprintf("bench %s: %s, ", r.Mode, nodes)
	if r.OpenLoop {
		text += fmt.Sprintf("open loop of %s jobs/s, ", formatThousands(int64(r.TargetRate)))
	} else {
		text += "closed loop, "
	}
	text += pluralize(r.Connections, "connection") + ", "
	if r.Mode == bench.Calls {
		return text + fmt.Sprintf("calls with %s, %s", formatBytes(int64(r.Payload)), pluralize(r.Agents, "agent"))
	}
	if r.Batch > 1 {
		text += fmt.Sprintf("batches of %d jobs", r.Batch)
	} else {
		text += "single jobs"
	}
	text += " with " + formatBytes(int64(r.Payload))
	if r.Mode != bench.Submit {
		text += fmt.Sprintf(", %s with %s", pluralize(r.Agents, "agent"), pluralize(r.Slots, "slot"))
	}
	if r.InFlight > 0 {
		text += fmt.Sprintf(", at most %s in flight", formatThousands(int64(r.InFlight)))
	}
	return text
}

func printThroughput(a *app, r *bench.Report) error {
	unit, what := "jobs", "recorded"
	switch r.Mode {
	case bench.Submit:
		what = "acknowledged"
	case bench.Calls:
		unit, what = "calls", "answered"
	case bench.Process, bench.EndToEnd, bench.Latency, bench.IdleAgents:
	}
	a.printf("%s %s/s: %s %s in %s", formatThousands(int64(r.Rate)), unit, formatThousands(r.Jobs), what, formatSeconds(r.Seconds))
	if r.Warmup > 0 {
		a.printf(", after %s of warm-up", formatSeconds(r.Warmup))
	}
	a.printf("\n")
	if r.OpenLoop && r.Late+r.Unsent > 0 {
		a.printf("the cluster did not follow: %s sent more than 10 ms late, %s not sent at all\n", requestsText(r.Late), requestsText(r.Unsent))
	}
	if r.Throttled > 0 {
		a.printf("the cluster asked to be slower (429) %s\n", occurrencesText(r.Throttled))
	}
	if len(r.Latency) == 0 {
		return nil
	}
	from := "the request"
	if r.OpenLoop {
		from = "the time at which the request was due"
	}
	a.printf("\nmilliseconds since %s:\n", from)
	t := newTable(a.out, "UNTIL", "COUNT", "P50", "P90", "P99", "P99.9", "MAX")
	until := map[string]string{"request": "acknowledged", "start": "handler starts", "recorded": "result recorded"}
	if r.Mode == bench.Calls {
		until["request"] = "answered"
	}
	for _, l := range r.Latency {
		t.addRow(until[l.Name], formatThousands(l.Count), formatMillis(l.P50), formatMillis(l.P90), formatMillis(l.P99), formatMillis(l.P999), formatMillis(l.Max))
	}
	return t.flush()
}

func printIdleCost(a *app, i *bench.IdleAgentCost) error {
	return printFields(a.out,
		"connected", fmt.Sprintf("in %s, %s per second", formatSeconds(i.ConnectSeconds), formatThousands(int64(i.ConnectRate))),
		"sessions at the end", formatThousands(i.Sessions),
		"connections lost", formatThousands(i.Lost),
		"memory per agent", formatBytes(int64(i.BytesPerAgent))+", Go heap "+formatBytes(int64(i.HeapPerAgent)),
		"per agent", fmt.Sprintf("%.2f descriptors, %.2f goroutines", i.FDsPerAgent, i.GoroutinesPerAgent),
		"processors while held", fmt.Sprintf("%.2f", i.CPUs),
		"messages", fmt.Sprintf("%s, %.2f per agent and second", formatThousands(i.Messages), i.MessagesPerAgent))
}

func printNodeUsage(a *app, r *bench.Report) error {
	a.printf("\n")
	t := newTable(a.out, "NODE", "CPUS", "MEMORY", "MOST", "GOROUTINES", "FILES", "DATABASE", "LOG")
	for _, n := range r.Nodes {
		name := strings.TrimPrefix(n.Addr, "http://")
		if n.Leader && r.Servers > 1 {
			name += " (leader)"
		}
		t.addRow(name, fmt.Sprintf("%.2f", n.CPUs), formatBytes(n.After.RSS), formatBytes(n.MaxRSS), n.After.Goroutines, n.After.FDs,
			formatBytes(n.After.Database), formatBytes(n.After.Log))
	}
	return t.flush()
}

func countCheckText(c *bench.CountCheck) string {
	parts := []string{formatThousands(c.Acked) + " acknowledged"}
	add := func(n int64, what string) {
		if n > 0 {
			parts = append(parts, formatThousands(n)+" "+what)
		}
	}
	add(c.Unknown, "without an answer")
	for _, s := range slices.Sorted(maps.Keys(c.ServerCounts)) {
		add(c.ServerCounts[s], s.String())
	}
	add(c.Dropped, "of them without telling the agent")
	add(c.Deleted, "deleted already")
	add(c.Repeated, "executed again")
	return strings.Join(parts, ", ")
}

// formatThousands writes a number with commas.
func formatThousands(n int64) string {
	s := fmt.Sprint(max(n, -n))
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	if n < 0 {
		return "-" + s
	}
	return s
}

// formatMillis writes milliseconds with three digits or so.
func formatMillis(ms float64) string {
	switch {
	case ms < 10:
		return fmt.Sprintf("%.2f", ms)
	case ms < 100:
		return fmt.Sprintf("%.1f", ms)
	}
	return formatThousands(int64(ms + 0.5))
}

func formatSeconds(s float64) string { return formatElapsed(time.Duration(s * float64(time.Second))) }

func requestsText(n int64) string { return formatThousands(n) + " requests" }

func occurrencesText(n int64) string {
	if n == 1 {
		return "once"
	}
	return formatThousands(n) + " times"
}
