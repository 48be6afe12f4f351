package bench

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// The range and precision of latency histograms. Longer latencies are recorded as maxLatency.
const (
	minLatency        = time.Microsecond
	maxLatency        = time.Hour
	significantDigits = 3
)

// latencyHistogram records one kind of latency. It is sharded to reduce lock contention and is safe
// for concurrent use.
type latencyHistogram struct {
	name   string
	shards []histogramShard
}

type histogramShard struct {
	mu sync.Mutex
	h  *hdrhistogram.Histogram
	_  [40]byte // padding to prevent false sharing
}

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(int64(minLatency), int64(maxLatency), significantDigits)
}

func newLatencyHistogram(name string) *latencyHistogram {
	l := &latencyHistogram{name: name, shards: make([]histogramShard, 8)}
	for i := range l.shards {
		l.shards[i].h = newHistogram()
	}
	return l
}

// add records a latency in the shard selected by i. Each goroutine should pass a different i.
func (l *latencyHistogram) add(i int, d time.Duration) {
	s := &l.shards[i%len(l.shards)]
	s.mu.Lock()
	defer s.mu.Unlock()
	// RecordValue cannot fail, because the value is clamped to the histogram's range.
	_ = s.h.RecordValue(int64(min(max(d, 0), maxLatency)))
}

// mergeShards returns a histogram of all values recorded so far.
func (l *latencyHistogram) mergeShards() *hdrhistogram.Histogram {
	all := newHistogram()
	for i := range l.shards {
		s := &l.shards[i]
		s.mu.Lock()
		all.Merge(s.h)
		s.mu.Unlock()
	}
	return all
}

// LatencySummary summarizes the distribution of one kind of latency, in milliseconds.
type LatencySummary struct {
	// Name identifies the latency by the event that ends it:
	//   - "request": the submission is acknowledged.
	//   - "start": the handler starts.
	//   - "recorded": the result is recorded.
	Name       string  `json:"name"`
	Count      int64   `json:"count"`
	MeanMillis float64 `json:"mean_ms"`
	P50Millis  float64 `json:"p50_ms"`
	P90Millis  float64 `json:"p90_ms"`
	P99Millis  float64 `json:"p99_ms"`
	P999Millis float64 `json:"p99_9_ms"`
	MaxMillis  float64 `json:"max_ms"`
}

func (l *latencyHistogram) summary() LatencySummary {
	h := l.mergeShards()
	ms := func(ns float64) float64 { return ns / float64(time.Millisecond) }
	at := func(q float64) float64 { return ms(float64(h.ValueAtQuantile(q))) }
	return LatencySummary{
		Name: l.name, Count: h.TotalCount(), MeanMillis: ms(h.Mean()),
		P50Millis: at(50), P90Millis: at(90), P99Millis: at(99), P999Millis: at(99.9), MaxMillis: ms(float64(h.Max())),
	}
}
