package bench

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/textutil"
)

// PrintReport writes r as text.
func PrintReport(out *output.Printer, r *Report) error {
	out.Printf("%s\n\n", reportTitle(r))
	var err error
	if r.Idle != nil {
		err = printIdleCost(out, r.Idle)
	} else {
		err = printThroughput(out, r)
	}
	if err = cmp.Or(err, printNodeUsage(out, r)); err != nil {
		return err
	}
	out.Printf("\nthe bench itself used %.2f processors\n", r.BenchCPUs)
	for _, kind := range slices.Sorted(maps.Keys(r.Errors)) {
		t := r.Errors[kind]
		out.Printf("error: %s, %s: %s\n", kind, occurrencesText(t.Count), output.Sanitize(t.Example))
	}
	for _, note := range r.Notes {
		out.Printf("note: %s\n", output.Sanitize(note))
	}
	if r.Interrupted {
		out.Printf("note: interrupted; the figures are about the time until then\n")
	}
	if r.Idle == nil && r.Mode != Calls && r.CountCheck.Consistent {
		out.Printf("the cluster's counts agree: %s\n", countCheckText(&r.CountCheck))
	}
	return nil
}

// reportTitle says what was measured.
func reportTitle(r *Report) string {
	nodes := textutil.Plural(r.Servers, "node")
	if r.Idle != nil {
		return fmt.Sprintf("bench %s: %s, held for %s, %s", r.Mode, textutil.Plural(r.Agents, "agent"), formatSeconds(r.Seconds-r.Idle.ConnectSeconds), nodes)
	}
	text := fmt.Sprintf("bench %s: %s, ", r.Mode, nodes)
	if r.OpenLoop {
		text += fmt.Sprintf("open loop of %s jobs/s, ", output.FormatThousands(int64(r.TargetRate)))
	} else {
		text += "closed loop, "
	}
	text += textutil.Plural(r.Connections, "connection") + ", "
	if r.Mode == Calls {
		return text + fmt.Sprintf("calls with %s, %s", textutil.FormatBytes(int64(r.PayloadBytes)), textutil.Plural(r.Agents, "agent"))
	}
	if r.BatchSize > 1 {
		text += fmt.Sprintf("batches of %d jobs", r.BatchSize)
	} else {
		text += "single jobs"
	}
	text += " with " + textutil.FormatBytes(int64(r.PayloadBytes))
	if r.Mode != Submit {
		text += fmt.Sprintf(", %s with %s", textutil.Plural(r.Agents, "agent"), textutil.Plural(r.Slots, "slot"))
	}
	if r.InFlight > 0 {
		text += fmt.Sprintf(", at most %s in flight", output.FormatThousands(int64(r.InFlight)))
	}
	return text
}

func printThroughput(out *output.Printer, r *Report) error {
	unit, verb := "jobs", "recorded"
	switch r.Mode {
	case Submit:
		verb = "acknowledged"
	case Calls:
		unit, verb = "calls", "answered"
	case Process, EndToEnd, Latency, IdleAgents:
	}
	out.Printf("%s %s/s: %s %s in %s", output.FormatThousands(int64(r.Rate)), unit, output.FormatThousands(r.Jobs), verb, formatSeconds(r.Seconds))
	if r.WarmupSeconds > 0 {
		out.Printf(", after %s of warm-up", formatSeconds(r.WarmupSeconds))
	}
	out.Printf("\n")
	if r.OpenLoop && r.LateRequests+r.UnsentRequests > 0 {
		out.Printf("the cluster did not follow: %s sent more than 10 ms late, %s not sent at all\n", requestsText(r.LateRequests), requestsText(r.UnsentRequests))
	}
	if r.ThrottledRequests > 0 {
		out.Printf("the cluster asked to be slower (429) %s\n", occurrencesText(r.ThrottledRequests))
	}
	if len(r.Latency) == 0 {
		return nil
	}
	from := "the request"
	if r.OpenLoop {
		from = "the time at which the request was due"
	}
	out.Printf("\nmilliseconds since %s:\n", from)
	t := out.NewTable("UNTIL", "COUNT", "P50", "P90", "P99", "P99.9", "MAX")
	until := map[string]string{"request": "acknowledged", "start": "handler starts", "recorded": "result recorded"}
	if r.Mode == Calls {
		until["request"] = "answered"
	}
	for _, l := range r.Latency {
		t.AddRow(until[l.Name], output.FormatThousands(l.Count), formatMillis(l.P50), formatMillis(l.P90), formatMillis(l.P99), formatMillis(l.P999), formatMillis(l.Max))
	}
	return t.Flush()
}

func printIdleCost(out *output.Printer, i *IdleAgentCost) error {
	return out.PrintFields(
		"connected", fmt.Sprintf("in %s, %s per second", formatSeconds(i.ConnectSeconds), output.FormatThousands(int64(i.ConnectRate))),
		"sessions at the end", output.FormatThousands(i.Sessions),
		"connections lost", output.FormatThousands(i.LostConnections),
		"memory per agent", textutil.FormatBytes(int64(i.BytesPerAgent))+", Go heap "+textutil.FormatBytes(int64(i.HeapPerAgent)),
		"per agent", fmt.Sprintf("%.2f descriptors, %.2f goroutines", i.FDsPerAgent, i.GoroutinesPerAgent),
		"processors while held", fmt.Sprintf("%.2f", i.CPUs),
		"messages", fmt.Sprintf("%s, %.2f per agent and second", output.FormatThousands(i.Messages), i.MessagesPerAgent))
}

func printNodeUsage(out *output.Printer, r *Report) error {
	out.Printf("\n")
	t := out.NewTable("NODE", "CPUS", "MEMORY", "MOST", "GOROUTINES", "FILES", "DATABASE", "LOG")
	for _, n := range r.Nodes {
		name := strings.TrimPrefix(n.Addr, "http://")
		if n.Leader && r.Servers > 1 {
			name += " (leader)"
		}
		t.AddRow(name, fmt.Sprintf("%.2f", n.CPUs), textutil.FormatBytes(n.After.RSS), textutil.FormatBytes(n.MaxRSS), n.After.Goroutines, n.After.FDs,
			textutil.FormatBytes(n.After.DatabaseBytes), textutil.FormatBytes(n.After.RaftLogBytes))
	}
	return t.Flush()
}

func countCheckText(c *CountCheck) string {
	parts := []string{output.FormatThousands(c.Acked) + " acknowledged"}
	add := func(n int64, label string) {
		if n > 0 {
			parts = append(parts, output.FormatThousands(n)+" "+label)
		}
	}
	add(c.Unknown, "without an answer")
	for _, s := range slices.Sorted(maps.Keys(c.ServerCounts)) {
		add(c.ServerCounts[s], s.String())
	}
	add(c.DroppedResults, "of them without telling the agent")
	add(c.Deleted, "deleted already")
	add(c.RepeatedAttempts, "executed again")
	return strings.Join(parts, ", ")
}

// formatMillis writes milliseconds with three digits or so.
func formatMillis(ms float64) string {
	switch {
	case ms < 10:
		return fmt.Sprintf("%.2f", ms)
	case ms < 100:
		return fmt.Sprintf("%.1f", ms)
	}
	return output.FormatThousands(int64(ms + 0.5))
}

func formatSeconds(s float64) string {
	return output.FormatElapsed(time.Duration(s * float64(time.Second)))
}

func requestsText(n int64) string { return output.FormatThousands(n) + " requests" }

func occurrencesText(n int64) string {
	if n == 1 {
		return "once"
	}
	return output.FormatThousands(n) + " times"
}

// ProgressLine shows the progress of a benchmark on one line of stderr. It prints nothing if stderr
// is not a terminal.
type ProgressLine struct {
	out     *output.Printer
	enabled bool
	width   int
}

// NewProgressLine returns a progress line that writes to out's stderr.
func NewProgressLine(out *output.Printer) *ProgressLine {
	return &ProgressLine{out: out, enabled: output.IsTerminal(out.Stderr)}
}

// Update redraws the line.
func (l *ProgressLine) Update(p Progress) {
	if !l.enabled {
		return
	}
	text := fmt.Sprintf("%s  %ds", p.Stage, int(p.Elapsed.Seconds()))
	if p.Duration > 0 {
		text += fmt.Sprintf(" of %ds", int(p.Duration.Seconds()))
	}
	text += fmt.Sprintf("  %s  %s/s", output.FormatThousands(p.Done), output.FormatThousands(int64(p.Rate)))
	if p.P99 > 0 {
		text += fmt.Sprintf("  p99 %s ms", formatMillis(p.P99))
	}
	if p.OutstandingJobs > 0 {
		text += fmt.Sprintf("  %s waiting", output.FormatThousands(p.OutstandingJobs))
	}
	if p.Errors > 0 {
		text += fmt.Sprintf("  %s", textutil.Plural(p.Errors, "error"))
	}
	l.write(text)
}

// write replaces the line.
func (l *ProgressLine) write(text string) {
	l.out.Notef("\r%s%s", text, strings.Repeat(" ", max(l.width-len(text), 0)))
	l.width = len(text)
}

// Clear erases the line.
func (l *ProgressLine) Clear() {
	if l.width > 0 {
		l.write("")
		l.out.Notef("\r")
	}
}
