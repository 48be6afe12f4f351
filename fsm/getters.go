package fsm

import (
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/record"
)

// Queues returns every queue with its counters, in the order of their keys.
func (m *Machine) Queues() []record.QueueInfo {
	return slices.DeleteFunc(m.AllQueues(), func(q record.QueueInfo) bool { return q.Removed })
}

// AllQueues is like Queues, but includes deleted queues that still count finished jobs.
func (m *Machine) AllQueues() []record.QueueInfo {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	return m.state.tables.Queues.All()
}

// Queue returns one queue, or job.ErrQueueNotFound.
func (m *Machine) Queue(key job.Key) (record.QueueInfo, error) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	q, ok := m.state.tables.Queues.Get(key)
	if !ok {
		return record.QueueInfo{}, job.ErrQueueNotFound
	}
	return q, nil
}

// TypeCounts returns how many jobs of each type the queues of a namespace have, by queue and
// type. Jobs from before the schema had these counters are not among them: those of a queue
// tell how many these are.
func (m *Machine) TypeCounts(namespace string) []record.TypeCounts {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	return m.state.tables.TypeCounts.InNamespace(namespace)
}

// TypeTotals returns how many jobs of each type there are in all queues and namespaces, in
// the form of a queue that is called like the type.
func (m *Machine) TypeTotals() []record.QueueInfo {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	return m.state.tables.TypeCounts.Totals()
}

// LastHour returns the last sixty minutes of a namespace, oldest first, the one that goes on last, as far as this node
// has seen them: those in which nothing happened have zeros.
func (m *Machine) LastHour(namespace string, now job.Time) []record.MinuteStats {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	return m.state.tables.TypeCounts.Minutes.LastHour(namespace, now)
}
