package bench

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/trust"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// NodeSample is how a node stood at a moment, from its /metrics.
type NodeSample struct {
	// OffsetSeconds is when, in seconds since the measured time began; negative before that.
	OffsetSeconds float64 `json:"at_s"`
	// CPUSeconds is what the process has used since its start, in seconds of one processor.
	CPUSeconds float64 `json:"cpu_s"`
	// RSS is the resident memory in bytes. HeapBytes is the Go heap in use, and LiveHeapBytes the part that
	// the last collection found reachable.
	RSS           int64 `json:"rss_bytes"`
	HeapBytes     int64 `json:"heap_bytes"`
	LiveHeapBytes int64 `json:"live_bytes"`
	Goroutines    int64 `json:"goroutines"`
	OpenFDs       int64 `json:"fds"`
	// DatabaseBytes includes the write-ahead log, which WALBytes reports separately. RaftLogBytes is the size
	// of the Raft log file.
	DatabaseBytes int64 `json:"database_bytes"`
	WALBytes      int64 `json:"wal_bytes"`
	RaftLogBytes  int64 `json:"log_bytes"`
	// AgentSessions counts agent connections, and ActiveAttempts the attempts that agents hold.
	AgentSessions  int64 `json:"sessions"`
	ActiveAttempts int64 `json:"active"`

	// JobsDeletedByRetention counts jobs removed at the end of their retention since the node's start.
	JobsDeletedByRetention int64 `json:"deleted_jobs"`

	isLeader bool
	// agentMessagesReceived are those from agents since the node's start.
	agentMessagesReceived int64
	// maxFDs is how many descriptors the process may have.
	maxFDs int64
}

// metricsSampler looks at the nodes while they work.
type metricsSampler struct {
	httpClient *http.Client
	token      string
	nodes      []*nodeSamples
}

type nodeSamples struct {
	target targetNode
	mu     sync.Mutex
	// samples holds all samples in order. startSample and endSample are those at the boundaries of the
	// measured interval.
	samples                []timedSample
	startSample, endSample timedSample
	lastScrapeErr          error
}

type timedSample struct {
	takenAt time.Duration
	NodeSample
}

// setBoundarySample keeps a sample as that of an end of the measured time. One that could not be
// taken changes nothing.
func (n *nodeSamples) setBoundarySample(s timedSample, isStart bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	switch {
	case s.takenAt == 0:
	case isStart:
		n.startSample = s
	default:
		n.endSample = s
	}
}

func newMetricsSampler(targets []targetNode, token string) *metricsSampler {
	s := &metricsSampler{token: token, httpClient: trust.WithoutRedirects(&http.Client{Timeout: 10 * time.Second})}
	for _, t := range targets {
		s.nodes = append(s.nodes, &nodeSamples{target: t})
	}
	return s
}

// sampleAll takes a sample of every node, at the same time.
func (ms *metricsSampler) sampleAll(ctx context.Context, now func() time.Duration) []timedSample {
	out := make([]timedSample, len(ms.nodes))
	var all sync.WaitGroup
	for i, n := range ms.nodes {
		all.Go(func() {
			s, err := ms.scrape(ctx, n.target)
			n.mu.Lock()
			defer n.mu.Unlock()
			if err != nil {
				n.lastScrapeErr = err
				return
			}
			out[i] = timedSample{now(), s}
			n.samples = append(n.samples, out[i])
		})
	}
	all.Wait()
	return out
}

// scrapeError is why a node could not be looked at; nil when all could.
func (ms *metricsSampler) scrapeError() error {
	for _, n := range ms.nodes {
		n.mu.Lock()
		err := n.lastScrapeErr
		n.mu.Unlock()
		if err != nil {
			return err
		}
	}
	return nil
}

// run takes a sample in every interval, until ctx ends.
func (ms *metricsSampler) run(ctx context.Context, every time.Duration, now func() time.Duration) {
	tick := time.NewTicker(every)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
			ms.sampleAll(ctx, now)
		}
	}
}

func (ms *metricsSampler) scrape(ctx context.Context, t targetNode) (NodeSample, error) {
	url := t.baseURL + "/metrics"
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return NodeSample{}, err
	}
	if ms.token != "" {
		req.Header.Set("Authorization", "Bearer "+ms.token)
	}
	resp, err := ms.httpClient.Do(req)
	if err != nil {
		return NodeSample{}, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return NodeSample{}, fmt.Errorf("%s answered %s", url, resp.Status)
	}
	parser := expfmt.NewTextParser(model.UTF8Validation)
	families, err := parser.TextToMetricFamilies(resp.Body)
	if err != nil {
		return NodeSample{}, fmt.Errorf("%s: %w", url, err)
	}
	// sum adds up the counters or gauges of a name; labels of the form name=value
	// select some of them.
	sum := func(name string, labels ...string) (total float64) {
		for _, m := range families[name].GetMetric() {
			if len(labels) == 2 {
				match := false
				for _, l := range m.GetLabel() {
					match = match || l.GetName() == labels[0] && l.GetValue() == labels[1]
				}
				if !match {
					continue
				}
			}
			total += m.GetCounter().GetValue() + m.GetGauge().GetValue()
		}
		return total
	}
	return sampleFromMetrics(sum), nil
}

// sampleFromMetrics reads what is of interest here.
func sampleFromMetrics(sum func(name string, labels ...string) float64) NodeSample {
	whole := func(name string, labels ...string) int64 { return int64(sum(name, labels...)) }
	return NodeSample{
		CPUSeconds:             sum("process_cpu_seconds_total"),
		RSS:                    whole("process_resident_memory_bytes"),
		HeapBytes:              whole("go_memstats_heap_inuse_bytes"),
		LiveHeapBytes:          whole("go_gc_heap_live_bytes"),
		Goroutines:             whole("go_goroutines"),
		OpenFDs:                whole("process_open_fds"),
		DatabaseBytes:          whole("orrery_fsm_database_bytes"),
		WALBytes:               whole("orrery_fsm_wal_bytes"),
		RaftLogBytes:           whole("orrery_cluster_log_file_bytes"),
		AgentSessions:          whole("orrery_agentconn_sessions"),
		ActiveAttempts:         whole("orrery_scheduler_active_attempts"),
		isLeader:               sum("orrery_cluster_is_leader") > 0,
		JobsDeletedByRetention: whole("orrery_scheduler_deleted_jobs_total"),
		agentMessagesReceived:  whole("orrery_agentconn_messages_total", "direction", "in"),
		maxFDs:                 whole("process_max_fds"),
	}
}
