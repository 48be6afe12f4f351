package bench

import (
	"fmt"

	"github.com/orrery-io/orrery/cli/internal/output"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/workload"
)

// Report holds the results of a benchmark. Costs are totals for the nodes whose addresses were given.
type Report struct {
	Queue string `json:"queue"`
	// Jobs counts the results that were recorded in the measured interval or, without agents, the
	// jobs that were acknowledged.
	Jobs          int64   `json:"jobs"`
	Seconds       float64 `json:"seconds"`
	JobsPerSecond float64 `json:"jobs_per_second"`
	// The costs per job omit work that a node defers until after the measured interval.
	CPUMicrosPerJob    float64 `json:"cpu_us_per_job,omitempty"`
	WrittenBytesPerJob float64 `json:"written_bytes_per_job,omitempty"`
	// BytesPerAgent is the growth in resident memory for each idle agent.
	BytesPerAgent float64 `json:"bytes_per_agent,omitempty"`
	// SlotUtilization is the fraction of the time that the average slot spent on Config.Work.
	SlotUtilization float64 `json:"slot_utilization,omitempty"`
	// Throttled counts 429 responses.
	Throttled       int64 `json:"throttled"`
	LostConnections int64 `json:"lost_connections"`
	// Latency is the time from submission until the acknowledgment ("request"), the call of the
	// handler ("start") and the recorded result ("recorded").
	Latency []workload.Latency `json:"latency,omitempty"`
	Nodes   []NodeUsage        `json:"nodes"`
}

// NodeUsage holds a node's average CPU usage, and its state at the end of the measured interval.
type NodeUsage struct {
	Addr          string  `json:"addr"`
	Leader        bool    `json:"leader"`
	CPUs          float64 `json:"cpus"`
	RSSBytes      int64   `json:"rss_bytes"`
	DatabaseBytes int64   `json:"database_bytes"`
	Sessions      int64   `json:"sessions"`
}

// report compares the samples. The initial one is from before the agents connected. The latencies include
// the jobs that finished after the last sample, which can be the slowest ones.
func (b *benchmark) report(initial, first, last sample) *Report {
	const rss = "process_resident_memory_bytes"
	elapsed := last.at.Sub(first.at)
	report := &Report{
		Queue:           b.queue,
		Jobs:            last.jobs - first.jobs,
		Seconds:         elapsed.Seconds(),
		Latency:         b.takeLatencies(),
		SlotUtilization: ratio(float64(last.busy-first.busy), float64(elapsed)*float64(b.Agents*b.Slots)),
		Throttled:       b.throttled.Load(),
		LostConnections: b.lostConnections.Load(),
	}
	report.JobsPerSecond = ratio(float64(report.Jobs), report.Seconds)

	for i, addr := range b.client.Addrs() {
		node := last.nodes[i]
		cpus := node.rateSince(first.nodes[i], "process_cpu_seconds_total")
		bytesPerSecond := node.rateSince(first.nodes[i], "process_storage_written_bytes_total")
		report.CPUMicrosPerJob += ratio(1e6*cpus, report.JobsPerSecond)
		report.WrittenBytesPerJob += ratio(bytesPerSecond, report.JobsPerSecond)
		if b.Connections == 0 {
			report.BytesPerAgent += ratio(node.metrics[rss]-initial.nodes[i].metrics[rss], float64(b.Agents))
		}

		report.Nodes = append(report.Nodes, NodeUsage{
			Addr:          addr,
			Leader:        node.metrics["orrery_cluster_is_leader"] > 0,
			CPUs:          cpus,
			RSSBytes:      int64(node.metrics[rss]),
			DatabaseBytes: int64(node.metrics["orrery_fsm_database_bytes"]),
			Sessions:      int64(node.metrics["orrery_agentconn_sessions"]),
		})
	}
	return report
}

// Print writes the report as text.
func (r *Report) Print(out *output.Printer) error {
	if r.Jobs > 0 {
		out.Printf("%s jobs/s: %s in %.1fs\n",
			output.FormatThousands(int64(r.JobsPerSecond)), output.FormatThousands(r.Jobs), r.Seconds)
		out.Printf("per job, on all listed nodes together: %.1f µs of CPU time, %.0f bytes written\n",
			r.CPUMicrosPerJob, r.WrittenBytesPerJob)
	}
	if r.BytesPerAgent > 0 {
		out.Printf("memory per agent: %.0f bytes\n", r.BytesPerAgent)
	}
	if r.SlotUtilization > 0 {
		out.Printf("slot utilization: %.1f%%\n", 100*r.SlotUtilization)
	}
	out.Printf("throttled requests: %d, lost agent connections: %d\n\n", r.Throttled, r.LostConnections)

	if len(r.Latency) > 0 {
		table := out.NewTable("LATENCY (MS)", "COUNT", "P50", "P90", "P99", "P99.9", "MAX")
		for _, l := range r.Latency {
			table.AddRow(l.Name, l.Count, l.P50, l.P90, l.P99, l.P999, l.Max)
		}
		if err := table.Flush(); err != nil {
			return err
		}
		out.Printf("\n")
	}

	table := out.NewTable("NODE", "LEADER", "CPUS", "MEMORY", "DATABASE", "AGENTS")
	for _, node := range r.Nodes {
		table.AddRow(node.Addr, node.Leader, fmt.Sprintf("%.2f", node.CPUs),
			textutil.FormatBytes(node.RSSBytes), textutil.FormatBytes(node.DatabaseBytes), node.Sessions)
	}
	return table.Flush()
}
