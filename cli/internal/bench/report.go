package bench

import (
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Report is what a measurement gave. Times are in the unit that the name of a field
// says.
type Report struct {
	Mode      Mode        `json:"mode"`
	StartTime time.Time   `json:"began"`
	Queue     string      `json:"queue"`
	Nodes     []NodeUsage `json:"nodes"`
	Servers   int         `json:"servers"`
	// Version is that of the node that answered.
	Version string `json:"version"`
	// OpenLoop says which kind of loop it was.
	OpenLoop      bool    `json:"open_loop"`
	TargetRate    float64 `json:"target_rate,omitempty"`
	Connections   int     `json:"connections"`
	BatchSize     int     `json:"batch"`
	PayloadBytes  int     `json:"payload_bytes"`
	Agents        int     `json:"agents"`
	Slots         int     `json:"slots"`
	InFlight      int     `json:"in_flight,omitempty"`
	WarmupSeconds float64 `json:"warmup_s"`

	// MeasuredSeconds is the length of the measured interval. MeasuredJobs counts the jobs acknowledged in it
	// or, if agents took part, the results recorded. JobsPerSecond is their ratio.
	Seconds  float64 `json:"seconds"`
	Jobs     int64   `json:"jobs"`
	Rate     float64 `json:"jobs_per_second"`
	Requests int64   `json:"requests"`

	Latency []LatencySummary `json:"latency,omitempty"`
	// In an open loop, LateRequests were sent more than 10 ms after they were due, and UnsentRequests were due
	// but not sent when the interval ended.
	LateRequests   int64 `json:"late,omitempty"`
	UnsentRequests int64 `json:"unsent,omitempty"`

	// ThrottledRequests counts 429 responses. ErrorsByKind counts all failed requests, including those; each
	// was retried.
	ThrottledRequests int64                 `json:"throttled"`
	Errors            map[string]ErrorCount `json:"errors"`

	// BenchCPUs is what this process used itself, in processors.
	BenchCPUs  float64        `json:"bench_cpus"`
	CountCheck CountCheck     `json:"check"`
	Idle       *IdleAgentCost `json:"idle_agents,omitempty"`
	// Notes are sentences about what makes the figures doubtful.
	Notes       []string `json:"notes,omitempty"`
	Interrupted bool     `json:"interrupted,omitempty"`
}

// NodeUsage is what a node used.
type NodeUsage struct {
	Addr   string `json:"addr"`
	Leader bool   `json:"leader"`
	// CPUs is how many processors it kept busy in the measured time.
	CPUs float64 `json:"cpus"`
	// StartSample and EndSample were taken at the start and end of the measured interval. MaxRSS is the peak
	// resident memory in bytes.
	Before Sample `json:"before"`
	After  Sample `json:"after"`
	MaxRSS int64  `json:"max_rss_bytes"`
	// Samples are all that were taken.
	Samples []Sample `json:"samples,omitempty"`
}

// CountCheck compares what was counted here with what the cluster has.
type CountCheck struct {
	// AckedJobs were acknowledged. UnknownOutcomeJobs got no response and may have been recorded.
	Acked    int64 `json:"acked"`
	Unknown  int64 `json:"unknown"`
	Rejected int64 `json:"refused"`
	// RecordedResults were acknowledged to the agents, and RejectedResults arrived too late. RepeatedAttempts
	// counts handler calls after a job's first attempt. DroppedResults are results that the agents were told
	// to discard because the cluster already had them.
	Recorded         int64 `json:"recorded"`
	RejectedResults  int64 `json:"not_accepted"`
	RepeatedAttempts int64 `json:"repeated"`
	DroppedResults   int64 `json:"untold"`
	// ServerJobsByState holds the cluster's counts for the queue. JobsDeletedByRetention counts the jobs that
	// it deleted during the benchmark.
	ServerCounts map[job.State]int64 `json:"server"`
	Deleted      int64               `json:"deleted"`
	// Consistent is true if the counts agree. Otherwise MismatchDescription explains the difference.
	Consistent bool   `json:"agrees"`
	Problem    string `json:"problem,omitempty"`
}

// IdleAgentCost is what idle agents cost.
type IdleAgentCost struct {
	Agents int `json:"agents"`
	// ConnectSeconds is how long it took until all were connected.
	ConnectSeconds float64 `json:"connect_s"`
	ConnectRate    float64 `json:"connects_per_second"`
	// RSSBytesPerAgent and HeapBytesPerAgent are the growth of the resident memory and the Go heap of all
	// nodes, divided by the number of agents.
	BytesPerAgent float64 `json:"bytes_per_agent"`
	HeapPerAgent  float64 `json:"heap_bytes_per_agent"`
	// CPUs is how many processors the nodes kept busy while the agents were held.
	CPUs float64 `json:"cpus"`
	// FDsPerAgent and GoroutinesPerAgent are those of the nodes.
	FDsPerAgent        float64 `json:"fds_per_agent"`
	GoroutinesPerAgent float64 `json:"goroutines_per_agent"`
	// SessionsAtEnd counts the nodes' agent sessions at the end. LostConnections counts the connections that
	// ended before then.
	Sessions        int64 `json:"sessions"`
	LostConnections int64 `json:"lost"`
	// Messages is what came from the agents while they were held: heartbeats.
	Messages int64 `json:"messages"`
	// MessagesPerAgent is the same for each agent and second.
	MessagesPerAgent float64 `json:"messages_per_agent_and_second"`
}

// Progress is how far a measurement is.
type Progress struct {
	// Stage says in a few words what is going on.
	Stage   string
	Elapsed time.Duration
	// Duration is how long the stage takes; zero when that is not known.
	Duration time.Duration
	// CompletedCount counts jobs or agents, depending on the stage. CompletedPerSecond is its rate over the
	// last second.
	Done int64
	Rate float64
	// P99 is that of the main latency so far, in milliseconds.
	P99    float64
	Errors int64
	// OutstandingJobs are jobs that were acknowledged and are not recorded yet.
	OutstandingJobs int64
}

// buildReport is what has been measured so far.
func (b *benchmark) buildReport() *Report {
	c, cfg := b.counters, b.cfg
	rep := &Report{
		Mode: cfg.Mode, StartTime: b.startTime, Queue: b.queue, Version: b.initialState.version, Servers: b.initialState.serverCount,
		OpenLoop: cfg.Rate > 0, TargetRate: cfg.Rate, Connections: cfg.Connections, BatchSize: cfg.BatchSize, PayloadBytes: cfg.PayloadBytes,
		Agents: cfg.Agents, Slots: cfg.Slots, InFlight: max(cfg.MaxInFlight, 0), WarmupSeconds: cfg.Warmup.Seconds(),
		Seconds: b.measuredInterval.length().Seconds(), Requests: c.measuredRequests.Load(),
		LateRequests: c.lateRequests.Load(), UnsentRequests: c.unsentRequests.Load(), ThrottledRequests: c.throttledRequests.Load(), Idle: b.idleAgentCost,
	}
	rep.Errors, _ = c.errorCounts()
	switch cfg.Mode {
	case Submit:
		rep.Jobs = c.measuredAcked.Load()
		rep.Latency = []LatencySummary{b.requestLatency.summary()}
	case Process:
		rep.Jobs = c.measuredRecorded.Load()
	case EndToEnd, Latency:
		rep.Jobs = c.measuredRecorded.Load()
		rep.Latency = []LatencySummary{b.requestLatency.summary(), b.startLatency.summary(), b.resultLatency.summary()}
	case Calls:
		rep.Jobs = c.measuredAcked.Load()
		rep.Latency = []LatencySummary{b.requestLatency.summary(), b.startLatency.summary()}
	case IdleAgents:
	}
	rep.Rate = float64(rep.Jobs) / max(rep.Seconds, 1e-9)
	start := time.Duration(b.measuredInterval.start.Load())
	for _, n := range b.sampler.nodes {
		rep.Nodes = append(rep.Nodes, n.usage(start))
	}
	if n := b.sampler.nodes[0]; n.atEnd.at > n.atStart.at {
		rep.BenchCPUs = (b.cpuAtEnd - b.cpuAtStart).Seconds() / (n.atEnd.at - n.atStart.at).Seconds()
	}
	if named := len(b.targets); named < rep.Servers {
		rep.Notes = append(rep.Notes, unlistedNodesNote(named, rep.Servers))
	}
	if err := b.sampler.err(); err != nil {
		rep.Notes = append(rep.Notes, "the metrics of a node could not always be read: "+err.Error())
	}
	if b.agents != nil {
		if err := b.agents.err(); err != nil {
			rep.Notes = append(rep.Notes, err.Error())
		}
	}
	return rep
}

// usage returns the node's resource usage. Sample times are relative to start.
func (n *nodeSamples) usage(start time.Duration) NodeUsage {
	n.mu.Lock()
	defer n.mu.Unlock()
	since := func(s timedSample) Sample {
		s.At = (s.at - start).Seconds()
		return s.Sample
	}
	x := NodeUsage{Addr: n.target.baseURL, Leader: n.atEnd.isLeader, Before: since(n.atStart), After: since(n.atEnd)}
	if d := n.atEnd.at - n.atStart.at; d > 0 {
		x.CPUs = (n.atEnd.CPUSeconds - n.atStart.CPUSeconds) / d.Seconds()
	}
	for _, s := range n.samples {
		x.MaxRSS = max(x.MaxRSS, s.RSS)
		x.Samples = append(x.Samples, since(s))
	}
	return x
}
