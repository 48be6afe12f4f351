package bench

import (
	"fmt"
	"maps"
	"sync"
	"sync/atomic"
	"time"
)

// counters holds the totals of a benchmark.
type counters struct {
	ackedJobs, rejectedJobs, unknownOutcomeJobs atomic.Int64
	// These count only what happened within the measured interval.
	measuredRequests, measuredAckedJobs, measuredRecordedResults atomic.Int64
	// repeatedAttempts counts handler calls for attempts after a job's first.
	repeatedAttempts atomic.Int64
	// recordedResults and rejectedResults count results by their acknowledgment. droppedResults counts results
	// that the cluster told an agent to discard; they were recorded too, unless the job runs again.
	recordedResults, rejectedResults, droppedResults atomic.Int64
	lateRequests, unsentRequests, throttledRequests  atomic.Int64
	// lastResultOffsetNanos is the time of the latest result on the benchmark's clock.
	lastResultOffsetNanos atomic.Int64

	mu           sync.Mutex
	errorsByKind map[string]ErrorCount
}

// ErrorCount is one kind of failure.
type ErrorCount struct {
	Count int64 `json:"count"`
	// FirstMessage is the text of the first one.
	FirstMessage string `json:"example,omitempty"`
}

func newCounters() *counters { return &counters{errorsByKind: map[string]ErrorCount{}} }

// recordError counts a try that failed.
func (c *counters) recordError(kind string, example string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	count := c.errorsByKind[kind]
	count.Count++
	if count.FirstMessage == "" {
		count.FirstMessage = truncate(example, 200)
	}
	c.errorsByKind[kind] = count
}

// errorCounts is a copy of what failed so far, and how much in all.
func (c *counters) errorCounts() (kinds map[string]ErrorCount, total int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, count := range c.errorsByKind {
		total += count.Count
	}
	return maps.Clone(c.errorsByKind), total
}

// timeRange is the measured time, in nanoseconds since the clock of the measurement
// began. Both ends are zero until it has begun.
type timeRange struct{ startNanos, endNanos atomic.Int64 }

// set makes [start, end) the measured time.
func (r *timeRange) set(start, end time.Duration) {
	r.endNanos.Store(int64(end))
	r.startNanos.Store(int64(start))
}

// endNoLaterThan ends it at t, when that is earlier.
func (r *timeRange) endNoLaterThan(t time.Duration) {
	if int64(t) < r.endNanos.Load() {
		r.endNanos.Store(max(int64(t), r.startNanos.Load()))
	}
}

func (r *timeRange) contains(t time.Duration) bool {
	return int64(t) < r.endNanos.Load() && int64(t) >= r.startNanos.Load()
}

func (r *timeRange) length() time.Duration {
	return time.Duration(r.endNanos.Load() - r.startNanos.Load())
}

// truncate shortens a text to n bytes or a little more.
func truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return fmt.Sprintf("%.*s…", n, s)
}
