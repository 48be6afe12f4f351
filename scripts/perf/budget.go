//go:build ignore

package main

import (
	"fmt"
	"slices"
	"strings"
)

// unit says how a number is written.
type unit int

const (
	perSecond unit = iota
	millis
	byteSize
	cpus
	count
)

func (u unit) String() string {
	return [...]string{"/s", " ms", "", " CPUs", ""}[u]
}

// format writes a number with three digits or so.
func (u unit) format(v float64) string {
	switch u {
	case byteSize:
		sign := ""
		if v < 0 {
			sign, v = "-", -v
		}
		for _, x := range []struct {
			size float64
			name string
		}{{1e9, "GB"}, {1e6, "MB"}, {1e3, "kB"}} {
			if v >= x.size {
				return sign + formatSignificant(v/x.size) + " " + x.name
			}
		}
		return fmt.Sprintf("%s%.0f B", sign, v)
	case perSecond:
		return formatThousands(v) + u.String()
	case count:
		return formatThousands(v)
	}
	return formatSignificant(v) + u.String()
}

func formatSignificant(v float64) string {
	switch {
	case v > 0 && v < 0.1:
		return fmt.Sprintf("%.3f", v)
	case v < 10:
		return fmt.Sprintf("%.2f", v)
	case v < 100:
		return fmt.Sprintf("%.1f", v)
	}
	return formatThousands(v)
}

func formatThousands(v float64) string {
	s := fmt.Sprintf("%.0f", v)
	neg := strings.HasPrefix(s, "-")
	s = strings.TrimPrefix(s, "-")
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	if neg {
		return "-" + s
	}
	return s
}

// row is a line of a table: a figure, and what it should be.
type row struct {
	label  string
	nodes  string
	key    string
	unit   unit
	budget float64
	// higherIsBetter means that more is better.
	higherIsBetter bool
}

const (
	mega = 1e6
	kilo = 1e3
)

// budgetRows are what the product promises itself.
var budgetRows = []row{
	{"state machine in process: submit → dispatch → finish, 1024 callers", "1", "machine/1/rate", perSecond, 100_000, true},
	{sameLabel, "3", "machine/3/rate", perSecond, 40_000, true},
	{"end to end: batched HTTP submits, WebSocket agents, no-op handler", "1", "e2e/1/rate", perSecond, 40_000, true},
	{sameLabel, "3", "e2e/3/rate", perSecond, 15_000, true},
	{"single-job HTTP submits, 64 connections", "1", "submit/1/rate", perSecond, 15_000, true},
	{sameLabel, "3", "submit/3/rate", perSecond, 8_000, true},
	{"idle system: submit → handler starts, p50", "1", "latency/1/start_p50", millis, 1, false},
	{sameLabel, "3", "latency/3/start_p50", millis, 2, false},
	{"idle system: submit → handler starts, p99", "1", "latency/1/start_p99", millis, 3, false},
	{sameLabel, "3", "latency/3/start_p99", millis, 8, false},
	{"leader killed → next dispatch, p50 of 30", "3", "failover/3/p50", millis, 1500, false},
	{"leader killed → next dispatch, p99 of 30", "3", "failover/3/p99", millis, 3000, false},
	{"memory per idle agent, of 10,000", "1", "idle/1/per_agent", byteSize, 40 * kilo, false},
	{"memory with 10 M waiting jobs, after they were submitted", "1", "stored/10000000/filled_rss", byteSize, 500 * mega, false},
	{"memory with 10 M waiting jobs, after a restart", "1", "stored/10000000/restarted_rss", byteSize, 500 * mega, false},
	{"start with a 1 GB database, kill -9 before", "1", "restart/1/ready_ms", millis, 2000, false},
	{sameLabel, "3", "restart/3/ready_ms", millis, 3000, false},
	{"`orrery dev`, until ready", "1", "start/ready_ms", millis, 300, false},
	{"`orrery dev`, until the first job has its result", "1", "start/first_job_ms", millis, 500, false},
}

// unbudgetedRows are worth knowing and promised by nobody.
var unbudgetedRows = []row{
	{label: "batches of 500 submitted by 4 connections", nodes: "1", key: "batch/1/rate", unit: perSecond},
	{label: sameLabel, nodes: "3", key: "batch/3/rate", unit: perSecond},
	{label: "a full queue emptied by 4 agents", nodes: "1", key: "process/1/rate", unit: perSecond},
	{label: sameLabel, nodes: "3", key: "process/3/rate", unit: perSecond},
	{label: "idle system: submit → result recorded, p50", nodes: "1", key: "latency/1/recorded_p50", unit: millis},
	{label: sameLabel, nodes: "3", key: "latency/3/recorded_p50", unit: millis},
	{label: "idle system: submit → result recorded, p99", nodes: "1", key: "latency/1/recorded_p99", unit: millis},
	{label: sameLabel, nodes: "3", key: "latency/3/recorded_p99", unit: millis},
	{label: "idle system: submit → handler starts, p99.9", nodes: "1", key: "latency/1/start_p999", unit: millis},
	{label: sameLabel, nodes: "3", key: "latency/3/start_p999", unit: millis},
	{label: "single-job submits: until acknowledged, p99", nodes: "1", key: "submit/1/request_p99", unit: millis},
	{label: sameLabel, nodes: "3", key: "submit/3/request_p99", unit: millis},
	{label: "single-job submits: processors of all nodes", nodes: "1", key: "submit/1/cpus", unit: cpus},
	{label: sameLabel, nodes: "3", key: "submit/3/cpus", unit: cpus},
	{label: "single-job submits: processor time of all nodes per job", nodes: "1", key: "submit/1/cpu_ms", unit: millis},
	{label: sameLabel, nodes: "3", key: "submit/3/cpu_ms", unit: millis},
	{label: "single-job submits: processors of the bench itself", nodes: "1", key: "submit/1/bench_cpus", unit: cpus},
	{label: "end to end: processors of all nodes", nodes: "1", key: "e2e/1/cpus", unit: cpus},
	{label: sameLabel, nodes: "3", key: "e2e/3/cpus", unit: cpus},
	{label: "end to end: processor time of all nodes per job", nodes: "1", key: "e2e/1/cpu_ms", unit: millis},
	{label: sameLabel, nodes: "3", key: "e2e/3/cpu_ms", unit: millis},
	{label: "end to end: processors of the bench itself", nodes: "1", key: "e2e/1/bench_cpus", unit: cpus},
	{label: "end to end: most memory of a node", nodes: "1", key: "e2e/1/rss", unit: byteSize},
	{label: sameLabel, nodes: "3", key: "e2e/3/rss", unit: byteSize},
	{label: "idle agents: connections made per second", nodes: "1", key: "idle/1/connects", unit: perSecond},
	{label: "idle agents: Go heap of the node per agent", nodes: "1", key: "idle/1/heap_per_agent", unit: byteSize},
}

// sameLabel stands for the text of the row before.
const sameLabel = ""

// fillLabels are rows with their whole text.
func fillLabels(rows []row) []row {
	all := slices.Clone(rows)
	for i := range all {
		if all[i].label == sameLabel {
			all[i].label = all[i-1].label
		}
	}
	return all
}

// budgetStatus says whether a figure is within its budget, and by how much it is not.
func (r row) budgetStatus(f *Measurement) string {
	if r.budget == 0 {
		return ""
	}
	ratio := f.median() / r.budget
	switch {
	case r.higherIsBetter && ratio >= 1, !r.higherIsBetter && ratio <= 1:
		return "met"
	case r.higherIsBetter:
		return fmt.Sprintf("**missed by %.0f %%**", (1-ratio)*100)
	}
	return fmt.Sprintf("**missed by %.0f %%**", (ratio-1)*100)
}

func (r row) budgetText() string {
	if r.budget == 0 {
		return ""
	}
	if r.higherIsBetter {
		return "≥ " + r.unit.format(r.budget)
	}
	return "≤ " + r.unit.format(r.budget)
}
