package fsm

import (
	"context"
	"database/sql/driver"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
)

// typeTable counts the jobs of each type in each queue, as queueTable does for queues, and
// how many of them end. Apply is the only one who changes it; anybody may read.
type typeTable struct {
	*kind
	writer  rowWriter[typeKey, TypeCounts]
	changes []rowcache.Change[typeKey, TypeCounts] // taken by a flush

	mu    sync.RWMutex // guards the map, not what it points to
	byKey map[typeKey]*typeRow
	last  *typeRow // most commands are for the same type as the one before

	minutes minutes

	// after is the newest job that is not counted: the table began then.
	after job.ID
	dirty []*typeRow
	gen   uint64
}

// typeKey names a type in a queue. The empty one has the row that says since when jobs are
// counted.
type typeKey struct {
	queue job.Key
	typ   string
}

type typeRow struct {
	key               typeKey
	counts            [10]atomic.Int64
	completed, failed recent
	gen               uint64 // of the flush that writes it
}

const (
	// typeBytes is about what a type of a queue keeps in memory.
	typeBytes = 600
	// mostTypes is how many rows there may be. Jobs of further types are marked, and not
	// counted: who makes up a type for each job must not fill the memory.
	mostTypes = 20_000
)

// Recent counts what has happened in the last minute: it has a slot for each ten seconds,
// with their number since 1970 in the upper half.
type Recent [recentSlots]uint64

const (
	recentSlots = 7 // the one that is being filled, and six that are full
	recentSlot  = 10 * job.Second
)

// recent is Recent while it is counted.
type recent [recentSlots]atomic.Uint64

func (r *recent) add(now job.Time) {
	slot := uint64(now / job.Time(recentSlot)) //nolint:gosec // a time since 1970
	at := &r[slot%recentSlots]
	n := at.Load()
	if n>>32 != slot {
		n = slot << 32
	}
	at.Store(n + 1)
}

func (r *recent) load() (x Recent) {
	for i := range r {
		x[i] = r[i].Load()
	}
	return x
}

// LastMinute is how many there were in the six full slots before now: a minute that ended
// up to ten seconds ago.
func (x Recent) LastMinute(now job.Time) (n int64) {
	slot := uint64(now / job.Time(recentSlot)) //nolint:gosec // a time since 1970
	for _, v := range x {
		if at := v >> 32; at < slot && at+recentSlots > slot {
			n += int64(v & (1<<32 - 1)) //nolint:gosec // 32 bits
		}
	}
	return n
}

func beginTypes(s *state, k *kind, _ *memory) rowKind {
	s.typeCounts = &typeTable{
		kind: k, byKey: make(map[typeKey]*typeRow), gen: 1,
		writer: documents[typeKey, TypeCounts](func(k typeKey) []driver.Value {
			return []driver.Value{string(k.queue), k.typ, nil}[:2]
		}),
	}
	return s.typeCounts
}

// begin has jobs counted that come from now on.
func (t *typeTable) begin(after job.ID) {
	t.after = after
	t.of(typeKey{})
}

// of returns the row of a type for a change, and makes it when it is new.
func (t *typeTable) of(key typeKey) *typeRow {
	r := t.last
	if r == nil || r.key != key {
		if r = t.byKey[key]; r == nil {
			r = t.add(key, &TypeCounts{})
		}
		t.last = r
	}
	if r.gen != t.gen {
		r.gen = t.gen
		t.dirty = append(t.dirty, r)
	}
	return r
}

func (t *typeTable) add(key typeKey, x *TypeCounts) *typeRow {
	r := &typeRow{key: key}
	for i, n := range x.Counts {
		r.counts[i].Store(n)
	}
	for i := range x.Completed {
		r.completed[i].Store(x.Completed[i])
		r.failed[i].Store(x.Failed[i])
	}
	t.mu.Lock()
	t.byKey[key] = r
	t.mu.Unlock()
	return r
}

// move counts that a job was old and is next; either may be nil.
func (t *typeTable) move(old, next *job.Job, now job.Time) {
	if next != nil {
		t.minutes.add(old, next, now)
	}
	if next != nil && (old == nil || old.Queue != next.Queue) {
		next.ExcludedFromTypeCounts = len(t.byKey) >= mostTypes && t.byKey[typeKey{next.QueueKey(), next.Type}] == nil
	}
	if next != nil && t.counts(next) {
		r := t.of(typeKey{next.QueueKey(), next.Type})
		r.counts[next.State].Add(1)
		switch {
		case next.State == job.Completed:
			r.completed.add(now)
		case old != nil && next.Failures > old.Failures:
			r.failed.add(now)
		}
	}
	if old != nil && t.counts(old) {
		r := t.of(typeKey{old.QueueKey(), old.Type})
		r.counts[old.State].Add(-1)
		if next == nil || next.Queue != old.Queue {
			t.tidy(r)
		}
	}
}

// counts reports whether a job is among those that are counted.
// A job with neither a queue nor a type is not, because its key is that of the row holding after.
func (t *typeTable) counts(j *job.Job) bool {
	return j.ID > t.after && !j.ExcludedFromTypeCounts && (j.Type != "" || j.QueueKey() != "")
}

// tidy drops a row that counts no job any more.
func (t *typeTable) tidy(r *typeRow) {
	for i := range r.counts {
		if r.counts[i].Load() != 0 {
			return
		}
	}
	t.mu.Lock()
	delete(t.byKey, r.key)
	t.mu.Unlock()
	t.last = nil
}

func (r *typeRow) row() TypeCounts {
	x := TypeCounts{Type: r.key.typ, Completed: r.completed.load(), Failed: r.failed.load()}
	x.Namespace, x.Queue = r.key.queue.Split()
	for i := range x.Counts {
		x.Counts[i] = r.counts[i].Load()
	}
	return x
}

func (t *typeTable) load(ctx context.Context, s *store) error {
	return s.each(ctx, t.allSQL(), func(r row) error {
		var key typeKey
		doc, err := r.scanDoc(&key.queue, &key.typ)
		if err != nil {
			return err
		}
		x, err := decodeDoc[TypeCounts](doc)
		if err != nil {
			return err
		}
		if key == (typeKey{}) {
			t.after = x.After
		}
		t.add(key, x)
		return nil
	})
}

// take takes what is dirty for a flush. The caller excludes apply.
func (t *typeTable) take() {
	t.changes = t.changes[:0]
	for _, r := range t.dirty {
		switch t.byKey[r.key] {
		case r:
			x := r.row()
			if r.key == (typeKey{}) {
				x.After = t.after
			}
			t.changes = append(t.changes, rowcache.Change[typeKey, TypeCounts]{Key: r.key, Row: &x, Stored: true})
		case nil:
			t.changes = append(t.changes, rowcache.Change[typeKey, TypeCounts]{Key: r.key, Stored: true})
		default: // made anew since, and dirty as well
		}
	}
	clear(t.dirty)
	t.dirty = t.dirty[:0]
	t.gen++
}

func (t *typeTable) write(s *store, f *flush) error {
	return writeChanges(s, f, t.kind, &t.writer, t.changes)
}
func (t *typeTable) unflushed() int { return 300 * len(t.dirty) }
func (t *typeTable) taken() int     { return len(t.changes) }
func (t *typeTable) wrote()         {}
func (t *typeTable) forget()        { clear(t.changes) }

func (t *typeTable) stays() int64 {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return typeBytes * int64(len(t.byKey))
}

// TypeCounts returns how many jobs of each type the queues of a namespace have, by queue and
// type. Jobs from before the schema had these counters are not among them: those of a queue
// tell how many these are.
func (m *Machine) TypeCounts(namespace string) []TypeCounts {
	m.gate.RLock()
	defer m.gate.RUnlock()
	t := m.state.typeCounts
	t.mu.RLock()
	defer t.mu.RUnlock()
	var list []TypeCounts
	for key, r := range t.byKey {
		if ns, _ := key.queue.Split(); ns == namespace && key != (typeKey{}) {
			list = append(list, r.row())
		}
	}
	slices.SortFunc(list, func(a, b TypeCounts) int {
		if a.Queue != b.Queue {
			return strings.Compare(a.Queue, b.Queue)
		}
		return strings.Compare(a.Type, b.Type)
	})
	return list
}

// TypeTotals returns how many jobs of each type there are in all queues and namespaces, in
// the form of a queue that is called like the type.
func (m *Machine) TypeTotals() []QueueInfo {
	m.gate.RLock()
	defer m.gate.RUnlock()
	t := m.state.typeCounts
	t.mu.RLock()
	defer t.mu.RUnlock()
	places := make(map[string]int)
	var list []QueueInfo
	for key, r := range t.byKey {
		if key == (typeKey{}) {
			continue
		}
		i, ok := places[key.typ]
		if !ok {
			i = len(list)
			places[key.typ] = i
			list = append(list, QueueInfo{Queue: job.Queue{Name: key.typ}})
		}
		for s := range r.counts {
			list[i].Counts[s] += r.counts[s].Load()
		}
	}
	return list
}
