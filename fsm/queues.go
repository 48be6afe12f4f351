package fsm

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
)

// queueTable holds all queues, with their counters. Apply is the only one who
// changes it; anybody may read.
type queueTable struct {
	*tableSpec
	writer  rowWriter[job.Key, record.QueueInfo]
	changes []rowcache.Change[job.Key, record.QueueInfo] // taken by a flush

	mu       sync.RWMutex // guards the map, not what it points to
	byKey    map[job.Key]*queueRow
	lastUsed *queueRow // most commands are for the same queue as the one before

	dirty    []*queueRow
	flushGen uint64
}

type queueRow struct {
	key    job.Key
	info   atomic.Pointer[job.Queue]
	counts [10]atomic.Int64
	// removed is as in QueueInfo.
	removed  atomic.Bool
	flushGen uint64 // of the flush that writes it
}

// emptyQueue is a queue of which nothing is known but its key.
func emptyQueue(key job.Key) (q job.Queue) {
	q.Namespace, q.Name = key.Split()
	return q
}

func newQueueTable(k *tableSpec) *queueTable {
	return &queueTable{
		tableSpec: k,
		writer:    documentWriter[job.Key, record.QueueInfo](textKey),
		byKey:     make(map[job.Key]*queueRow),
		flushGen:  1,
	}
}

// edit returns a queue for a change, and makes it when it is new. Only apply calls
// it.
func (t *queueTable) edit(key job.Key) *queueRow {
	q := t.lastUsed
	if q == nil || q.key != key {
		if q = t.byKey[key]; q == nil {
			q = t.add(record.QueueInfo{Queue: emptyQueue(key)})
		}
		t.lastUsed = q
	}
	if q.flushGen != t.flushGen {
		q.flushGen = t.flushGen
		t.dirty = append(t.dirty, q)
	}
	return q
}

// remove takes a queue away, with its pause. Only apply calls it, with one that it has.
func (t *queueTable) remove(key job.Key) {
	q := t.edit(key)
	fresh := emptyQueue(key)
	q.info.Store(&fresh)
	q.removed.Store(true)
	t.dropIfEmpty(q)
}

// dropIfEmpty drops the row of a removed queue that counts no job any more.
func (t *queueTable) dropIfEmpty(q *queueRow) {
	for i := range q.counts {
		if q.counts[i].Load() != 0 {
			return
		}
	}
	t.mu.Lock()
	delete(t.byKey, q.key)
	t.mu.Unlock()
	t.lastUsed = nil
}

// isPaused reports whether a queue is. Only apply calls it.
func (t *queueTable) isPaused(key job.Key) bool {
	q := t.byKey[key]
	return q != nil && q.info.Load().Paused
}

func (t *queueTable) add(x record.QueueInfo) *queueRow {
	q := &queueRow{key: x.Key()}
	q.info.Store(&x.Queue)
	q.removed.Store(x.Removed)
	for i, n := range x.Counts {
		q.counts[i].Store(n)
	}
	t.mu.Lock()
	t.byKey[q.key] = q
	t.mu.Unlock()
	return q
}

func (q *queueRow) snapshot() record.QueueInfo {
	x := record.QueueInfo{Queue: *q.info.Load(), Removed: q.removed.Load()}
	for i := range x.Counts {
		x.Counts[i] = q.counts[i].Load()
	}
	return x
}

func (t *queueTable) load(ctx context.Context, s *store) error {
	return loadDocs(ctx, s, t.tableSpec, func(_ job.Key, q *record.QueueInfo) { t.add(*q) })
}

// takeDirty takes what is dirty for a flush. The caller excludes apply.
func (t *queueTable) takeDirty() {
	t.changes = t.changes[:0]
	for _, q := range t.dirty {
		switch t.byKey[q.key] {
		case q:
			x := q.snapshot()
			t.changes = append(t.changes, rowcache.Change[job.Key, record.QueueInfo]{Key: q.key, Row: &x, Stored: true})
		case nil:
			t.changes = append(t.changes, rowcache.Change[job.Key, record.QueueInfo]{Key: q.key, Stored: true})
		default: // made anew since, and dirty as well
		}
	}
	clear(t.dirty)
	t.dirty = t.dirty[:0]
	t.flushGen++
}

func (t *queueTable) write(s *store, f *flushBatch) error {
	return writeChanges(s, f, t.tableSpec, &t.writer, t.changes)
}

func (t *queueTable) dirtyBytes() int      { return 300 * len(t.dirty) }
func (t *queueTable) residentBytes() int64 { return queueRowSize * int64(t.count()) }
func (t *queueTable) takenCount() int      { return len(t.changes) }
func (t *queueTable) markFlushed()         {}
func (t *queueTable) releaseTaken()        { clear(t.changes) }

func (t *queueTable) get(key job.Key) (record.QueueInfo, bool) {
	t.mu.RLock()
	q := t.byKey[key]
	t.mu.RUnlock()
	if q == nil || q.removed.Load() {
		return record.QueueInfo{}, false
	}
	return q.snapshot(), true
}

// all returns every queue, the removed ones that still count jobs among them, in the order
// of their keys.
func (t *queueTable) all() []record.QueueInfo {
	t.mu.RLock()
	list := make([]record.QueueInfo, 0, len(t.byKey))
	for _, q := range t.byKey {
		list = append(list, q.snapshot())
	}
	t.mu.RUnlock()
	slices.SortFunc(list, func(a, b record.QueueInfo) int { return a.Key().Compare(b.Key()) })
	return list
}

// count returns how many queues there are.
func (t *queueTable) count() int {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return len(t.byKey)
}

// Queues returns every queue with its counters, in the order of their keys.
func (m *Machine) Queues() []record.QueueInfo {
	return slices.DeleteFunc(m.AllQueues(), func(q record.QueueInfo) bool { return q.Removed })
}

// AllQueues is like Queues, but includes deleted queues that still count finished jobs.
func (m *Machine) AllQueues() []record.QueueInfo {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	return m.state.queues.all()
}

// Queue returns one queue, or job.ErrQueueNotFound.
func (m *Machine) Queue(key job.Key) (record.QueueInfo, error) {
	m.swapMu.RLock()
	defer m.swapMu.RUnlock()
	q, ok := m.state.queues.get(key)
	if !ok {
		return record.QueueInfo{}, job.ErrQueueNotFound
	}
	return q, nil
}
