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
	measuredRequests, measuredAcked, measuredRecorded atomic.Int64
	// repeatedAttempts counts handler calls for attempts after a job's first.
	repeatedAttempts atomic.Int64
	// recordedResults and rejectedResults count results by their acknowledgment. droppedResults counts results
	// that the cluster told an agent to discard; they were recorded too, unless the job runs again.
	recordedResults, rejectedResults, droppedResults atomic.Int64
	lateRequests, unsentRequests, throttledRequests  atomic.Int64
	// lastResultTime is the time of the latest result on the benchmark's clock.
	lastResultTime atomic.Int64

	mu     sync.Mutex
	errors map[string]ErrorCount
}

// ErrorCount is one kind of failure.
type ErrorCount struct {
	Count int64 `json:"count"`
	// Example is the text of the first one.
	Example string `json:"example,omitempty"`
}

func newCounters() *counters { return &counters{errors: map[string]ErrorCount{}} }

// recordError counts a try that failed.
func (c *counters) recordError(kind string, example string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := c.errors[kind]
	t.Count++
	if t.Example == "" {
		t.Example = truncate(example, 200)
	}
	c.errors[kind] = t
}

// errorCounts is a copy of what failed so far, and how much in all.
func (c *counters) errorCounts() (kinds map[string]ErrorCount, total int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, t := range c.errors {
		total += t.Count
	}
	return maps.Clone(c.errors), total
}

// timeRange is the measured time, in nanoseconds since the clock of the measurement
// began. Both ends are zero until it has begun.
type timeRange struct{ start, end atomic.Int64 }

// set makes [start, end) the measured time.
func (r *timeRange) set(start, end time.Duration) {
	r.end.Store(int64(end))
	r.start.Store(int64(start))
}

// endAt ends it at t, when that is earlier.
func (r *timeRange) endAt(t time.Duration) {
	if int64(t) < r.end.Load() {
		r.end.Store(max(int64(t), r.start.Load()))
	}
}

func (r *timeRange) contains(t time.Duration) bool {
	return int64(t) < r.end.Load() && int64(t) >= r.start.Load()
}

func (r *timeRange) length() time.Duration { return time.Duration(r.end.Load() - r.start.Load()) }

// truncate shortens a text to n bytes or a little more.
func truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return fmt.Sprintf("%.*s…", n, s)
}
