package tables

import (
	"cmp"
	"context"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// QueueTable holds all queues and their job counts. Get, All, Where, Each and InNamespace are safe for concurrent use. The other
// methods may be called only while applying a log entry.
type QueueTable struct {
	*counters[model.Key, record.QueueInfo]
	set *Set
}

// stateCounts holds a number of jobs for each state.
type stateCounts = [10]int64

func (s *Set) addQueueTable() {
	store := storage[model.Key, record.QueueInfo]{
		Spec: Spec{Name: "queues", KeyColumns: "name"},
		key:  nameKey,
		load: func(ctx context.Context) error {
			return database.EachNamedDoc(ctx, s.db.ScanPool, "queues", func(_ model.Key, q *record.QueueInfo) error {
				s.Queues.addRow(*q)
				return nil
			})
		},
	}

	chargeNamespace := func(key model.Key, addedRows int) {
		namespace, _ := key.Split()
		s.Usage(namespace).ResidentBytes.Add(int64(addedRows) * counterRowBytes)
	}
	s.Queues = &QueueTable{set: s, counters: addCounters(s, store, chargeNamespace)}
}

// EmptyQueue returns a queue with only its namespace and name set.
func EmptyQueue(key model.Key) (q model.Queue) {
	q.Namespace, q.Name = key.Split()
	return q
}

// update changes a queue, creating it if necessary. A removed queue keeps its row while it has jobs.
func (t *QueueTable) update(key model.Key, change func(*record.QueueInfo)) {
	updateRow(t.counters, key, func(q *record.QueueInfo) bool {
		if q.Name == "" {
			q.Queue = EmptyQueue(key)
		}

		waiting := func() int64 { return q.CountsByState[job.Scheduled] + q.CountsByState[job.Pending] + q.OwingRollback }
		before := waiting()
		change(q)
		if n := waiting() - before; n != 0 {
			t.set.Usage(q.Namespace).PendingJobs.Add(n)
		}
		hasJobs := q.CountsByState != stateCounts{}
		return hasJobs || !q.Removed
	})
}

func (t *QueueTable) addRow(row record.QueueInfo) {
	t.update(row.Key(), func(q *record.QueueInfo) { *q = row })
}

// EnsureQueue returns a queue's settings, creating or undeleting the queue if necessary.
func (t *QueueTable) EnsureQueue(key model.Key) *model.Queue {
	t.update(key, func(q *record.QueueInfo) { q.Removed = false })
	return new(t.rows[key].Queue)
}

// Put replaces a queue's settings. Call EnsureQueue first.
func (t *QueueTable) Put(key model.Key, settings *model.Queue) {
	t.update(key, func(q *record.QueueInfo) { q.Queue = *settings })
}

// Remove deletes a queue and resets its settings.
func (t *QueueTable) Remove(key model.Key) {
	t.update(key, func(q *record.QueueInfo) {
		q.Queue = EmptyQueue(key)
		q.Removed = true
	})
}

// UpdateJobCounts adjusts the counts, given the old and new versions of a job. Either version may
// be nil.
func (t *QueueTable) UpdateJobCounts(old, next *model.Job) {
	if next != nil {
		t.update(next.QueueKey(), func(q *record.QueueInfo) {
			countJob(q, next, 1)
			q.Removed = false
		})
	}
	if old != nil {
		t.update(old.QueueKey(), func(q *record.QueueInfo) { countJob(q, old, -1) })
	}
}

func countJob(q *record.QueueInfo, j *model.Job, n int64) {
	q.CountsByState[j.State] += n
	if j.OwesRollback() {
		q.OwingRollback += n
	}
}

// CountAwaitingOrder adds n to the AwaitingOrder of j's queue, if j has a job ahead of it. j may be nil.
func (t *QueueTable) CountAwaitingOrder(j *model.Job, n int64) {
	if j != nil && j.JobAhead != 0 {
		t.update(j.QueueKey(), func(q *record.QueueInfo) { q.AwaitingOrder += n })
	}
}

// IsPaused reports whether a queue is paused.
func (t *QueueTable) IsPaused(key model.Key) bool {
	q := t.rows[key]
	return q != nil && q.Paused
}

// Get returns a queue and reports whether it exists.
func (t *QueueTable) Get(key model.Key) (record.QueueInfo, bool) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	if q := t.rows[key]; q != nil && !q.Removed {
		return *q, true
	}
	return record.QueueInfo{}, false
}

// All returns every queue in key order, including deleted queues that still have jobs.
func (t *QueueTable) All() []record.QueueInfo {
	return t.Where(func(*record.QueueInfo) bool { return true })
}

// Each is like All, but neither copies nor sorts the queues. visit must not keep a row or use the table.
func (t *QueueTable) Each(visit func(*record.QueueInfo)) {
	t.mu.RLock()
	defer t.mu.RUnlock()
	for _, q := range t.rows {
		visit(q)
	}
}

// Where is like All for the queues that match.
func (t *QueueTable) Where(match func(*record.QueueInfo) bool) []record.QueueInfo {
	queues := copyCounters(t.counters, match)
	slices.SortFunc(queues, func(a, b record.QueueInfo) int {
		return cmp.Or(cmp.Compare(a.Namespace, b.Namespace), cmp.Compare(a.Name, b.Name))
	})
	return queues
}

// InNamespace is like All for one namespace, but does not sort the queues.
func (t *QueueTable) InNamespace(namespace string) []record.QueueInfo {
	return copyCounters(t.counters, func(q *record.QueueInfo) bool { return q.Namespace == namespace })
}
