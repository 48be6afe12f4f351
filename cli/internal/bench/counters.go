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
	acked, rejected, unknown atomic.Int64
	// These count only what happened within the measured interval.
	measuredRequests, measuredAcked, measuredRecorded atomic.Int64
	// repeated counts handler calls for attempts after a job's first.
	repeated atomic.Int64
	// recorded and notAccepted count results by their acknowledgment. dropped counts results that
	// the cluster told an agent to discard; they were recorded too, unless the job runs again.
	recorded, notAccepted, dropped atomic.Int64
	late, unsent, throttled        atomic.Int64
	// lastRecorded is the time of the latest result on the benchmark's clock.
	lastRecorded atomic.Int64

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
type timeRange struct{ begin, end atomic.Int64 }

// set makes [begin, end) the measured time.
func (s *timeRange) set(begin, end time.Duration) {
	s.end.Store(int64(end))
	s.begin.Store(int64(begin))
}

// endAt ends it at t, when that is earlier.
func (s *timeRange) endAt(t time.Duration) {
	if int64(t) < s.end.Load() {
		s.end.Store(max(int64(t), s.begin.Load()))
	}
}

func (s *timeRange) contains(t time.Duration) bool {
	return int64(t) < s.end.Load() && int64(t) >= s.begin.Load()
}

func (s *timeRange) length() time.Duration { return time.Duration(s.end.Load() - s.begin.Load()) }

// truncate shortens a text to n bytes or a little more.
func truncate(s string, n int) string {
	if len(s) <= n {
		return s
	}
	return fmt.Sprintf("%.*s…", n, s)
}
