package tables

import (
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// minutesKept is the length of the history in minutes.
const minutesKept = 60

// MinuteHistory holds per-minute statistics for the last hour, using about 4 KB per namespace. It
// is local to the node and is not persisted.
type MinuteHistory struct {
	mu          sync.Mutex
	byNamespace map[string]*[minutesKept]record.MinuteStats
}

// recordJobChange updates the statistics, given the old and new versions of a job. The old version
// is nil for a new job.
func (m *MinuteHistory) recordJobChange(old, next *model.Job, now job.Time) {
	started := next.State == job.Dispatched && (old == nil || old.Fence != next.Fence)
	completed := next.State == job.Completed && (old == nil || old.State != job.Completed)
	failed := old != nil && next.Failures > old.Failures
	if old != nil && !started && !completed && !failed {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	at := m.currentMinuteStats(next.Namespace, now)
	if old == nil {
		at.Submitted++
	}
	if completed {
		at.Completed++
	}
	if failed {
		at.FailedAttempts++
	}
	if started {
		waited := max(0, job.Duration(next.StartedAt-next.ReadyAt))
		at.StartedAttempts++
		at.TotalWait += waited
		at.MaxWait = max(at.MaxWait, waited)
	}
}

// currentMinuteStats returns a namespace's statistics for the minute that contains now. The caller
// must hold m.mu.
func (m *MinuteHistory) currentMinuteStats(namespace string, now job.Time) *record.MinuteStats {
	start := now - now%job.Time(job.Minute)
	ring := m.byNamespace[namespace]
	if ring == nil {
		for name, old := range m.byNamespace { // evict deleted or idle namespaces
			if isIdleHistory(old, start) {
				delete(m.byNamespace, name)
			}
		}
		if m.byNamespace == nil {
			m.byNamespace = map[string]*[minutesKept]record.MinuteStats{}
		}
		ring = new([minutesKept]record.MinuteStats)
		m.byNamespace[namespace] = ring
	}
	at := &ring[start/job.Time(job.Minute)%minutesKept]
	if at.Start != start {
		*at = record.MinuteStats{Start: start}
	}
	return at
}

// RemoveNamespace deletes the statistics of a namespace.
func (m *MinuteHistory) RemoveNamespace(namespace string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.byNamespace, namespace)
}

func isIdleHistory(ring *[minutesKept]record.MinuteStats, now job.Time) bool {
	for i := range ring {
		if now-ring[i].Start < job.Time(minutesKept*job.Minute) {
			return false
		}
	}
	return true
}

// LastHour returns a namespace's statistics for each of the last 60 minutes, oldest first.
func (t *MinuteHistory) LastHour(namespace string, now job.Time) []record.MinuteStats {
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]record.MinuteStats, minutesKept)
	ring := t.byNamespace[namespace]
	for i := range list {
		start := now - now%job.Time(job.Minute) - job.Time(minutesKept-1-i)*job.Time(job.Minute)
		list[i].Start = start
		if ring == nil {
			continue
		}
		if at := ring[start/job.Time(job.Minute)%minutesKept]; at.Start == start {
			list[i] = at
		}
	}
	return list
}
