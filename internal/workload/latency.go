package workload

import (
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Latency summarizes a Histogram in milliseconds.
type Latency struct {
	Name  string  `json:"name"`
	Count int64   `json:"count"`
	P50   float64 `json:"p50_ms"`
	P90   float64 `json:"p90_ms"`
	P99   float64 `json:"p99_ms"`
	P999  float64 `json:"p99_9_ms"`
	Max   float64 `json:"max_ms"`
}

// Histogram records one kind of latency. It is safe for concurrent use.
type Histogram struct {
	name   string
	mu     sync.Mutex
	micros *hdrhistogram.Histogram
}

// NewHistogram returns an empty histogram for latencies of up to an hour.
func NewHistogram(name string) *Histogram {
	return &Histogram{name: name, micros: hdrhistogram.New(1, time.Hour.Microseconds(), 3)}
}

// Add records a latency.
func (h *Histogram) Add(d time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	_ = h.micros.RecordValue(min(d, time.Hour).Microseconds()) // the value is in range
}

// Take returns a summary and empties the histogram.
func (h *Histogram) Take() Latency {
	h.mu.Lock()
	defer h.mu.Unlock()
	defer h.micros.Reset()

	millis := func(percentile float64) float64 { return float64(h.micros.ValueAtQuantile(percentile)) / 1000 }
	return Latency{
		Name:  h.name,
		Count: h.micros.TotalCount(),
		P50:   millis(50),
		P90:   millis(90),
		P99:   millis(99),
		P999:  millis(99.9),
		Max:   millis(100),
	}
}
