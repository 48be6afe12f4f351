package tables

import (
	"context"
	"database/sql/driver"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
	"github.com/orrery-io/orrery/internal/model"
)

// TypeCountTable counts the jobs of each type in each queue. It may be changed only while applying
// a log entry. Reads are safe for concurrent use.
type TypeCountTable struct {
	*Spec
	writer          rowEncoder[record.QueueTypeKey, record.JobTypeCounts]
	flushingChanges []rowcache.Change[record.QueueTypeKey, record.JobTypeCounts] // collected by the current flush

	mu            sync.RWMutex // guards byKey, but not the rows in it
	byKey         map[record.QueueTypeKey]*typeCountRow
	lastEditedRow *typeCountRow // cached because consecutive commands usually use the same type

	set      *Set
	rowCount RowCount

	dirtyRows    []*typeCountRow
	nextFlushGen uint64
}

type typeCountRow struct {
	key                           record.QueueTypeKey
	jobCountsByState              [10]atomic.Int64
	recentCompleted, recentFailed slidingCounter
	flushGen                      uint64 // generation of the flush that writes this row
}

const (
	// typeCountRowSize is the approximate memory used by one row, in bytes.
	typeCountRowSize = 600
	// MaxCountedTypes is the maximum number of (queue, type) pairs that have job counts. Without a
	// limit, a client that uses a new type for every job could exhaust memory. Once a namespace has
	// used its share, a job with a new combination of queue and type is marked
	// ExcludedFromTypeCounts instead of being counted.
	MaxCountedTypes = 20_000
)

// slidingCounter is the mutable, atomic form of record.SlidingWindowCounts.
type slidingCounter [record.RecentSlotCount]atomic.Uint64

func (c *slidingCounter) increment(now job.Time) {
	slot := uint64(now / job.Time(record.RecentSlotWidth)) //nolint:gosec // timestamps are not negative
	at := &c[slot%record.RecentSlotCount]
	n := at.Load()
	if n>>32 != slot {
		n = slot << 32
	}
	at.Store(n + 1)
}

func (c *slidingCounter) snapshot() (x record.SlidingWindowCounts) {
	for i := range c {
		x[i] = c[i].Load()
	}
	return x
}

func newTypeCountTable(s *Set, k *Spec, _ *tableEnv) stateTable {
	s.TypeCounts = &TypeCountTable{
		Spec: k, set: s, byKey: make(map[record.QueueTypeKey]*typeCountRow), nextFlushGen: 1,
		writer: documentEncoder[record.QueueTypeKey, record.JobTypeCounts](func(k record.QueueTypeKey) []driver.Value {
			return []driver.Value{string(k.Queue), k.Type, nil}[:2]
		}),
	}
	return s.TypeCounts
}

// rowForUpdate returns the row for key and marks it dirty, creating the row if necessary.
func (t *TypeCountTable) rowForUpdate(key record.QueueTypeKey) *typeCountRow {
	r := t.lastEditedRow
	if r == nil || r.key != key {
		if r = t.byKey[key]; r == nil {
			r = t.addRow(key, &record.JobTypeCounts{})
		}
		t.lastEditedRow = r
	}
	if r.flushGen != t.nextFlushGen {
		r.flushGen = t.nextFlushGen
		t.dirtyRows = append(t.dirtyRows, r)
	}
	return r
}

func (t *TypeCountTable) addRow(key record.QueueTypeKey, c *record.JobTypeCounts) *typeCountRow {
	r := &typeCountRow{key: key}
	for i, n := range c.CountsByState {
		r.jobCountsByState[i].Store(n)
	}
	for i := range c.RecentCompleted {
		r.recentCompleted[i].Store(c.RecentCompleted[i])
		r.recentFailed[i].Store(c.RecentFailed[i])
	}
	t.mu.Lock()
	t.byKey[key] = r
	t.mu.Unlock()
	namespace, _ := key.Queue.Split()
	t.rowCount.Add(namespace, 1)
	return r
}

// UpdateJobCounts adjusts the counts, given the old and new versions of a job. Either version may
// be nil.
func (t *TypeCountTable) UpdateJobCounts(old, next *model.Job, now job.Time) {
	if next != nil && (old == nil || old.Queue != next.Queue) {
		used, allowed := t.set.RowShare(&t.rowCount, next.Namespace, MaxCountedTypes)
		next.ExcludedFromTypeCounts = used >= allowed && t.byKey[record.QueueTypeKey{Queue: next.QueueKey(), Type: next.Type}] == nil
	}
	if next != nil && !next.ExcludedFromTypeCounts {
		r := t.rowForUpdate(record.QueueTypeKey{Queue: next.QueueKey(), Type: next.Type})
		r.jobCountsByState[next.State].Add(1)
		switch {
		case next.State == job.Completed:
			r.recentCompleted.increment(now)
		case old != nil && next.Failures > old.Failures:
			r.recentFailed.increment(now)
		}
	}
	if old != nil && !old.ExcludedFromTypeCounts {
		r := t.rowForUpdate(record.QueueTypeKey{Queue: old.QueueKey(), Type: old.Type})
		r.jobCountsByState[old.State].Add(-1)
		if next == nil || next.Queue != old.Queue {
			t.dropIfEmpty(r)
		}
	}
}

// dropIfEmpty deletes a row if all of its job counts are zero.
func (t *TypeCountTable) dropIfEmpty(r *typeCountRow) {
	for i := range r.jobCountsByState {
		if r.jobCountsByState[i].Load() != 0 {
			return
		}
	}
	t.mu.Lock()
	delete(t.byKey, r.key)
	t.mu.Unlock()
	t.lastEditedRow = nil
	namespace, _ := r.key.Queue.Split()
	t.rowCount.Add(namespace, -1)
}

func (r *typeCountRow) snapshot() record.JobTypeCounts {
	c := record.JobTypeCounts{Type: r.key.Type, RecentCompleted: r.recentCompleted.snapshot(), RecentFailed: r.recentFailed.snapshot()}
	c.Namespace, c.Queue = r.key.Queue.Split()
	for i := range c.CountsByState {
		c.CountsByState[i] = r.jobCountsByState[i].Load()
	}
	return c
}

func (t *TypeCountTable) load(ctx context.Context, d *database.DB) error {
	return d.ForEachRow(ctx, t.SelectAllSQL(), func(r database.RowScanner) error {
		var key record.QueueTypeKey
		c, err := database.DecodeRow[record.JobTypeCounts](r, &key.Queue, &key.Type)
		if err != nil {
			return err
		}
		t.addRow(key, c)
		return nil
	})
}

// takeDirty collects the dirty rows for a flush. It must not run while a log entry is being
// applied.
func (t *TypeCountTable) takeDirty() {
	t.flushingChanges = t.flushingChanges[:0]
	for _, r := range t.dirtyRows {
		switch t.byKey[r.key] {
		case r:
			c := r.snapshot()
			t.flushingChanges = append(t.flushingChanges, rowcache.Change[record.QueueTypeKey, record.JobTypeCounts]{Key: r.key, Row: &c, MayExistOnDisk: true})
		case nil:
			t.flushingChanges = append(t.flushingChanges, rowcache.Change[record.QueueTypeKey, record.JobTypeCounts]{Key: r.key, MayExistOnDisk: true})
		default: // the row was deleted and recreated; the new row is also in dirtyRows and is written instead
		}
	}
	clear(t.dirtyRows)
	t.dirtyRows = t.dirtyRows[:0]
	t.nextFlushGen++
}

func (t *TypeCountTable) write(tx *database.Tx) error {
	return writeChanges(tx, t.Spec, &t.writer, t.flushingChanges)
}
func (t *TypeCountTable) dirtyBytes() int    { return 300 * len(t.dirtyRows) }
func (t *TypeCountTable) flushingCount() int { return len(t.flushingChanges) }
func (t *TypeCountTable) markFlushed()       {}
func (t *TypeCountTable) releaseFlushed()    { clear(t.flushingChanges) }

func (t *TypeCountTable) residentBytes() int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return typeCountRowSize * int64(len(t.byKey))
}

// EachTypeJobCounts calls f with the job counts of every type in every queue. It must not run while
// a log entry is being applied.
func (t *TypeCountTable) EachTypeJobCounts(f func(record.QueueTypeKey, *[10]atomic.Int64)) {
	for key, r := range t.byKey {
		f(key, &r.jobCountsByState)
	}
}

// InNamespace returns the counts for a namespace, sorted by queue and type.
func (t *TypeCountTable) InNamespace(namespace string) []record.JobTypeCounts {
	t.mu.RLock()
	defer t.mu.RUnlock()
	var list []record.JobTypeCounts
	for key, r := range t.byKey {
		if ns, _ := key.Queue.Split(); ns == namespace {
			list = append(list, r.snapshot())
		}
	}
	slices.SortFunc(list, func(a, b record.JobTypeCounts) int {
		if a.Queue != b.Queue {
			return strings.Compare(a.Queue, b.Queue)
		}
		return strings.Compare(a.Type, b.Type)
	})
	return list
}

// TotalsByType returns each type's job counts, summed over all queues. The Name field of each
// result holds the type name.
func (t *TypeCountTable) TotalsByType() []record.QueueInfo {
	t.mu.RLock()
	defer t.mu.RUnlock()
	indexByType := make(map[string]int)
	var list []record.QueueInfo
	for key, r := range t.byKey {
		i, ok := indexByType[key.Type]
		if !ok {
			i = len(list)
			indexByType[key.Type] = i
			list = append(list, record.QueueInfo{Queue: model.Queue{Name: key.Type}})
		}
		for s := range r.jobCountsByState {
			list[i].CountsByState[s] += r.jobCountsByState[s].Load()
		}
	}
	return list
}
