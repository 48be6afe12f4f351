package fsm

import (
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

// Minute is what has happened in a namespace within a minute, by the log's time.
type Minute struct {
	// At is when it began.
	At job.Time
	// Submitted and Completed count jobs, Failed attempts that failed or timed out.
	Submitted, Completed, Failed int64
	// Started counts attempts. Waited is how long their jobs have waited for them since they were ready, all
	// together, and Longest the longest of that.
	Started         int64
	Waited, Longest job.Duration
}

// minutesKept is how many minutes are remembered.
const minutesKept = 60

// minutes remembers the last hour of each namespace, about 4 KB each. It is this node's alone: nothing of it is stored,
// so it begins with the process, or with another database.
type minutes struct {
	mu sync.Mutex
	of map[string]*[minutesKept]Minute
}

// add counts that a job was old and is next; old is nil for a new one.
func (m *minutes) add(old, next *job.Job, now job.Time) {
	started := next.State == job.Dispatched && (old == nil || old.Fence != next.Fence)
	completed := next.State == job.Completed && (old == nil || old.State != job.Completed)
	failed := old != nil && next.Failures > old.Failures
	if old != nil && !started && !completed && !failed {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	at := m.at(next.Namespace, now)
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
		at.Waited += waited
		at.Longest = max(at.Longest, waited)
	}
}

// at returns the minute that it is.
func (m *minutes) at(namespace string, now job.Time) *Minute {
	begin := now - now%job.Time(job.Minute)
	ring := m.of[namespace]
	if ring == nil {
		for name, old := range m.of { // of namespaces that are gone, or asleep
			if idle(old, begin) {
				delete(m.of, name)
			}
		}
		if m.of == nil {
			m.of = map[string]*[minutesKept]Minute{}
		}
		ring = new([minutesKept]Minute)
		m.of[namespace] = ring
	}
	at := &ring[begin/job.Time(job.Minute)%minutesKept]
	if at.At != begin {
		*at = Minute{At: begin}
	}
	return at
}

func idle(ring *[minutesKept]Minute, now job.Time) bool {
	for i := range ring {
		if now-ring[i].At < job.Time(minutesKept*job.Minute) {
			return false
		}
	}
	return true
}

// LastHour returns the last sixty minutes of a namespace, oldest first, the one that goes on last, as far as this node
// has seen them: those in which nothing happened have zeros.
func (m *Machine) LastHour(namespace string, now job.Time) []Minute {
	m.gate.RLock()
	defer m.gate.RUnlock()
	t := &m.state.typeCounts.minutes
	t.mu.Lock()
	defer t.mu.Unlock()
	list := make([]Minute, minutesKept)
	ring := t.of[namespace]
	for i := range list {
		begin := now - now%job.Time(job.Minute) - job.Time(minutesKept-1-i)*job.Time(job.Minute)
		list[i].At = begin
		if ring == nil {
			continue
		}
		if at := ring[begin/job.Time(job.Minute)%minutesKept]; at.At == begin {
			list[i] = at
		}
	}
	return list
}
