package tables

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// QueueTable holds all queues and their job counts. It may be changed only while applying a log
// entry. Reads are safe for concurrent use.
type QueueTable struct {
	*Spec
	writer          rowEncoder[model.Key, record.QueueInfo]
	flushingChanges []rowcache.Change[model.Key, record.QueueInfo] // collected by the current flush

	mu            sync.RWMutex // guards byKey, but not the rows in it
	byKey         map[model.Key]*queueRow
	lastEditedRow *queueRow // cached because consecutive commands usually use the same queue

	usage        *usageByNamespace
	dirtyRows    []*queueRow
	nextFlushGen uint64
}

type queueRow struct {
	key              model.Key
	usage            *Usage // of the queue's namespace
	settings         atomic.Pointer[model.Queue]
	jobCountsByState [10]atomic.Int64
	// The removed field is true for a queue that was deleted but still has finished jobs; see
	// record.QueueInfo.
	removed  atomic.Bool
	flushGen uint64 // generation of the flush that writes this row
}

// EmptyQueue returns a queue with only its namespace and name set.
func EmptyQueue(key model.Key) (q model.Queue) {
	q.Namespace, q.Name = key.Split()
	return q
}

func newQueueTable(s *Spec, usage *usageByNamespace) *QueueTable {
	return &QueueTable{
		Spec:         s,
		usage:        usage,
		writer:       documentEncoder[model.Key, record.QueueInfo](textKeyColumn),
		byKey:        make(map[model.Key]*queueRow),
		nextFlushGen: 1,
	}
}

// rowForUpdate returns a queue's row and marks it dirty, creating the row if necessary. It may be
// called only while applying a log entry.
func (t *QueueTable) rowForUpdate(key model.Key) *queueRow {
	q := t.lastEditedRow
	if q == nil || q.key != key {
		if q = t.byKey[key]; q == nil {
			q = t.addRow(record.QueueInfo{Queue: EmptyQueue(key)})
		}
		t.lastEditedRow = q
	}
	if q.flushGen != t.nextFlushGen {
		q.flushGen = t.nextFlushGen
		t.dirtyRows = append(t.dirtyRows, q)
	}
	return q
}

// Remove deletes an existing queue and resets its settings. If the queue still has finished jobs,
// its row is only marked as removed, so that the job counts are kept. Call Remove only while
// applying a log entry.
func (t *QueueTable) Remove(key model.Key) {
	q := t.rowForUpdate(key)
	fresh := EmptyQueue(key)
	q.settings.Store(&fresh)
	q.removed.Store(true)
	t.dropIfEmpty(q)
}

// dropIfEmpty deletes the row of a removed queue if all of its job counts are zero.
func (t *QueueTable) dropIfEmpty(q *queueRow) {
	for i := range q.jobCountsByState {
		if q.jobCountsByState[i].Load() != 0 {
			return
		}
	}
	t.mu.Lock()
	delete(t.byKey, q.key)
	t.mu.Unlock()
	q.usage.ResidentBytes.Add(-queueRowSize)
	t.lastEditedRow = nil
}

// IsPaused reports whether a queue is paused. It takes no lock, so it may be called only while
// applying a log entry.
func (t *QueueTable) IsPaused(key model.Key) bool {
	q := t.byKey[key]
	return q != nil && q.settings.Load().Paused
}

func (t *QueueTable) addRow(info record.QueueInfo) *queueRow {
	q := &queueRow{key: info.Key(), usage: t.usage.of(info.Namespace)}
	q.usage.ResidentBytes.Add(queueRowSize)
	q.usage.PendingJobs.Add(info.CountsByState[job.Scheduled] + info.CountsByState[job.Pending])
	q.settings.Store(&info.Queue)
	q.removed.Store(info.Removed)
	for i, n := range info.CountsByState {
		q.jobCountsByState[i].Store(n)
	}
	t.mu.Lock()
	t.byKey[q.key] = q
	t.mu.Unlock()
	return q
}

func (q *queueRow) countJob(state job.State, n int64) {
	q.jobCountsByState[state].Add(n)
	if state == job.Scheduled || state == job.Pending {
		q.usage.PendingJobs.Add(n)
	}
}

func (q *queueRow) snapshot() record.QueueInfo {
	info := record.QueueInfo{Queue: *q.settings.Load(), Removed: q.removed.Load()}
	for i := range info.CountsByState {
		info.CountsByState[i] = q.jobCountsByState[i].Load()
	}
	return info
}

func (t *QueueTable) load(ctx context.Context, d *database.DB) error {
	return loadDocs(ctx, d, t.Spec, func(_ model.Key, q *record.QueueInfo) { t.addRow(*q) })
}

// takeDirty collects the dirty rows for a flush. It must not run while a log entry is being
// applied.
func (t *QueueTable) takeDirty() {
	t.flushingChanges = t.flushingChanges[:0]
	for _, q := range t.dirtyRows {
		switch t.byKey[q.key] {
		case q:
			i := q.snapshot()
			t.flushingChanges = append(t.flushingChanges, rowcache.Change[model.Key, record.QueueInfo]{Key: q.key, Row: &i, MayExistOnDisk: true})
		case nil:
			t.flushingChanges = append(t.flushingChanges, rowcache.Change[model.Key, record.QueueInfo]{Key: q.key, MayExistOnDisk: true})
		default: // q is stale because the queue was deleted and recreated; the new row has its own entry in dirtyRows
		}
	}
	clear(t.dirtyRows)
	t.dirtyRows = t.dirtyRows[:0]
	t.nextFlushGen++
}

func (t *QueueTable) write(tx *database.Tx) error {
	return writeChanges(tx, t.Spec, &t.writer, t.flushingChanges)
}

func (t *QueueTable) dirtyBytes() int      { return 300 * len(t.dirtyRows) }
func (t *QueueTable) residentBytes() int64 { return queueRowSize * int64(t.rowCount()) }
func (t *QueueTable) flushingCount() int   { return len(t.flushingChanges) }
func (t *QueueTable) markFlushed()         {}
func (t *QueueTable) releaseFlushed()      { clear(t.flushingChanges) }

// Get returns a queue and reports whether it exists.
func (t *QueueTable) Get(key model.Key) (record.QueueInfo, bool) {
	t.mu.RLock()
	q := t.byKey[key]
	t.mu.RUnlock()
	if q == nil || q.removed.Load() {
		return record.QueueInfo{}, false
	}
	return q.snapshot(), true
}

// All returns every queue in key order, including deleted queues that still have jobs.
func (t *QueueTable) All() []record.QueueInfo {
	t.mu.RLock()
	list := make([]record.QueueInfo, 0, len(t.byKey))
	for _, q := range t.byKey {
		list = append(list, q.snapshot())
	}
	t.mu.RUnlock()
	slices.SortFunc(list, func(a, b record.QueueInfo) int { return a.Key().Compare(b.Key()) })
	return list
}

func (t *QueueTable) rowCount() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.byKey)
}

// UpdateJobCounts adjusts the counts, given the old and new versions of a job. Either version may
// be nil.
func (t *QueueTable) UpdateJobCounts(old, next *model.Job) {
	if old != nil {
		q := t.rowForUpdate(old.QueueKey())
		q.countJob(old.State, -1)
		if next == nil && q.removed.Load() {
			t.dropIfEmpty(q)
		}
	}
	if next != nil {
		q := t.rowForUpdate(next.QueueKey())
		q.countJob(next.State, 1)
		if q.removed.Load() {
			q.removed.Store(false)
		}
	}
}

// queueRowSize is the approximate memory used by one queue, in bytes.
const queueRowSize = 400

// EnsureQueue returns a queue's settings, creating or undeleting the queue if necessary. It may be
// called only while applying a log entry.
func (t *QueueTable) EnsureQueue(key model.Key) *model.Queue {
	q := t.rowForUpdate(key)
	q.removed.Store(false)
	return q.settings.Load()
}

// Put replaces a queue's settings. It may be called only while applying a log entry, after
// EnsureQueue.
func (t *QueueTable) Put(key model.Key, info *model.Queue) { t.rowForUpdate(key).settings.Store(info) }

// EachQueueJobCounts calls f with the job counts of every queue. It must not run while a log entry
// is being applied.
func (t *QueueTable) EachQueueJobCounts(f func(model.Key, *[10]atomic.Int64)) {
	for key, q := range t.byKey {
		f(key, &q.jobCountsByState)
	}
}
