package fsm

import (
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

// MinuteStats is what has happened in a namespace within a minute, by the log's time.
type MinuteStats struct {
	// Start is when it began.
	Start job.Time
	// Submitted and Completed count jobs, Failed attempts that failed or timed out.
	Submitted, Completed, Failed int64
	// Started counts attempts. Waited is how long their jobs have waited for them since they were ready, all
	// together, and Longest the longest of that.
	Started            int64
	TotalWait, MaxWait job.Duration
}

// minutesKept is how many minutes are remembered.
const minutesKept = 60

// minuteHistory remembers the last hour of each namespace, about 4 KB each. It is this node's alone: nothing of it is stored,
// so it begins with the process, or with another database.
type minuteHistory struct {
	mu          sync.Mutex
	byNamespace map[string]*[minutesKept]MinuteStats
}

// add counts that a job was old and is next; old is nil for a new one.
func (m *minuteHistory) add(old, next *job.Job, now job.Time) {
	started := next.State == job.Dispatched && (old == nil || old.Fence != next.Fence)
	completed := next.State == job.Completed && (old == nil || old.State != job.Completed)
	failed := old != nil && next.Failures > old.Failures
	if old != nil && !started && !completed && !failed {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	at := m.bucket(next.Namespace, now)
	if old == nil {
		at.Submitted++
	}
	if completed {
		at.Completed++
	}
	if failed {
		at.Failed++
	}
	if started {
		waited := max(0, job.Duration(next.StartedAt-next.ReadyAt))
		at.Started++
		at.TotalWait += waited
		at.MaxWait = max(at.MaxWait, waited)
	}
}

// bucket returns the minute that it is.
func (m *minuteHistory) bucket(namespace string, now job.Time) *MinuteStats {
	begin := now - now%job.Time(job.Minute)
	ring := m.byNamespace[namespace]
	if ring == nil {
		for name, old := range m.byNamespace { // of namespaces that are gone, or asleep
			if isIdleHistory(old, begin) {
				delete(m.byNamespace, name)
			}
		}
		if m.byNamespace == nil {
			m.byNamespace = map[string]*[minutesKept]MinuteStats{}
		}
		ring = new([minutesKept]MinuteStats)
		m.byNamespace[namespace] = ring
	}
	at := &ring[begin/job.Time(job.Minute)%minutesKept]
	if at.Start != begin {
		*at = MinuteStats{Start: begin}
	}
	return at
}

func isIdleHistory(ring *[minutesKept]MinuteStats, now job.Time) bool {
	for i := range ring {
		if now-ring[i].Start < job.Time(minutesKept*job.Minute) {
			return false
		}
	}
	return true
}

// LastHour returns the last sixty minutes of a namespace, oldest first, the one that goes on last, as far as this node
// has seen them: those in which nothing happened have zeros.
func (m *Machine) LastHour(namespace string, now job.Time) []MinuteStats {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	t := &m.state.typeCounts.minutes
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]MinuteStats, minutesKept)
	ring := t.byNamespace[namespace]
	for i := range list {
		begin := now - now%job.Time(job.Minute) - job.Time(minutesKept-1-i)*job.Time(job.Minute)
		list[i].Start = begin
		if ring == nil {
			continue
		}
		if at := ring[begin/job.Time(job.Minute)%minutesKept]; at.Start == begin {
			list[i] = at
		}
	}
	return list
}
