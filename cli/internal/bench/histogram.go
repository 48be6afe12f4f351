package bench

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Bounds of what a histogram holds, and its precision: three digits of every
// value. What is longer is counted as the longest.
const (
	minLatency        = time.Microsecond
	maxLatency        = time.Hour
	significantDigits = 3
)

// latencyHistogram gathers one kind of latency from many goroutines.
type latencyHistogram struct {
	name   string
	shards []histogramShard
}

type histogramShard struct {
	mu sync.Mutex
	h  *hdrhistogram.Histogram
	_  [40]byte // a cache line for each
}

func newHistogram() *hdrhistogram.Histogram {
	return hdrhistogram.New(int64(minLatency), int64(maxLatency), significantDigits)
}

// newLatencyHistogram has several shards, so that those who record seldom wait for each
// other.
func newLatencyHistogram(name string) *latencyHistogram {
	l := &latencyHistogram{name: name, shards: make([]histogramShard, 8)}
	for i := range l.shards {
		l.shards[i].h = newHistogram()
	}
	return l
}

// add records a latency. Goroutines that pass different numbers seldom meet.
func (l *latencyHistogram) add(i int, d time.Duration) {
	s := &l.shards[i%len(l.shards)]
	s.mu.Lock()
	defer s.mu.Unlock()
	// It cannot be out of range.
	_ = s.h.RecordValue(int64(min(max(d, 0), maxLatency)))
}

// mergeShards is everything recorded so far.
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

// LatencySummary are what became of one kind of latency, in milliseconds.
type LatencySummary struct {
	// Name is request, start or recorded: until the answer to the submission, until
	// the handler was called, until the result was recorded.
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
