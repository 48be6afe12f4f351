package fsm

import (
	"context"
	"math"
	"sync"
	"sync/atomic"
)

// table is the overlay over one SQLite table: the rows that SQLite does not have
// yet, and a cache of those it has, which is bounded in rows and in bytes. Over the
// bound, rows that are clean leave memory; what is dirty is bounded by whoever applies.
//
// One goroutine, that of apply, makes versions (put, remove). Any number of
// goroutines read. Every row carries the generation of the flush that writes its
// newest version; a row is clean, and may be evicted, once that generation is
// complete and no reader is under way that began before.
type table[K comparable, V any] struct {
	hash   func(K) uint32 // few keys may have the same; an id is its own
	weight func(*V) int
	// cold tells rows that nobody is likely to ask for again: they leave memory with
	// the flush that writes them. Nil means none.
	cold func(*V) bool
	load func(context.Context, K) (*V, error) // nil, nil when SQLite has no such row

	limit  int   // of rows per shard; 0 keeps everything
	most   int64 // bytes of all rows in memory, those included that are dirty; 0 is no bound
	held   atomic.Int64
	large  atomic.Bool // some row was
	shards [shards]shard[K, V]
	order  *rowOrder[K, V]

	// Of the apply goroutine, and of swap, which excludes it.
	dirty []*slot[K, V]
	gen   uint64 // of the next flush
	bytes int    // of what is dirty, roughly

	complete atomic.Uint64 // newest generation that SQLite has
	pins     pins
	hits     atomic.Int64
	misses   atomic.Int64
}

// change is a row to be written, nil to be deleted.
type change[K comparable, V any] struct {
	key    K
	row    *V
	stored bool // SQLite may have an older version; false: it has none
	young  bool // stays dirty
}

func newTable[K comparable, V any](hash func(K) uint32, weight func(*V) int, limit int, load func(context.Context, K) (*V, error)) *table[K, V] {
	t := &table[K, V]{hash: hash, weight: weight, load: load, gen: 1}
	if limit > 0 {
		t.limit = max(1, limit/shards)
	}
	return t
}

// get returns the newest version of a row, nil when there is none. It is safe
// for concurrent use.
func (t *table[K, V]) get(ctx context.Context, key K) (*V, error) {
	if row, ok := t.peek(key); ok {
		return row, nil
	}
	if t.load == nil {
		return nil, nil
	}
	pin := t.pins.add(t.complete.Load())
	defer t.pins.drop(pin)
	row, err := t.load(ctx, key)
	if err != nil || row == nil {
		return nil, err
	}
	return t.fill(key, row), nil
}

// peek returns the version in memory, if any.
func (t *table[K, V]) peek(key K) (*V, bool) {
	s, hash := t.lock(key)
	e := s.find(hash, key)
	if e == nil {
		s.mu.Unlock()
		t.misses.Add(1)
		return nil, false
	}
	if !e.used {
		e.used = true
	}
	row := e.row
	s.mu.Unlock()
	return row, true
}

// fill puts a row that was read from SQLite into the cache, unless memory has a
// version already, and returns the newest. The caller must have held a pin since
// before it began to read.
func (t *table[K, V]) fill(key K, row *V) *V {
	s, hash := t.lock(key)
	defer s.mu.Unlock()
	if e := s.find(hash, key); e != nil {
		return e.row
	}
	e := &slot[K, V]{key: key, hash: hash, row: row, weight: t.weight(row), stored: true}
	t.held.Add(int64(e.weight))
	t.sized(e.weight)
	s.add(e)
	t.order.set(key, row)
	if t.limit > 0 && (len(s.ring) > t.limit+t.limit/8 || t.heavy()) {
		t.evict(s)
	}
	return row
}

// put makes row the newest version. Only apply calls it.
func (t *table[K, V]) put(key K, row *V) { t.set(key, row, true) }

// insert is put for a key that never was in the table.
func (t *table[K, V]) insert(key K, row *V) { t.set(key, row, false) }

func (t *table[K, V]) set(key K, row *V, stored bool) {
	weight := 0
	if row != nil {
		weight = t.weight(row)
	}
	s, hash := t.lock(key)
	e := s.find(hash, key)
	if e == nil {
		e = &slot[K, V]{key: key, hash: hash, stored: stored}
		s.add(e)
	}
	old, fresh := e.weight, e.gen != t.gen
	e.row, e.gen, e.weight = row, t.gen, weight
	s.mu.Unlock()
	t.order.set(key, row)
	t.held.Add(int64(weight - old))
	t.sized(weight)
	if fresh {
		t.dirty = append(t.dirty, e)
		old = 0
	}
	t.bytes += weight - old
}

// remove deletes a row. Only apply calls it.
func (t *table[K, V]) remove(key K) { t.put(key, nil) }

// lock locks the shard of a key, and returns it with the key's hash.
func (t *table[K, V]) lock(key K) (*shard[K, V], uint32) {
	hash := t.hash(key)
	s := &t.shards[hash%shards]
	s.mu.Lock()
	return s, hash
}

func (t *table[K, V]) drop(s *shard[K, V], e *slot[K, V]) {
	t.held.Add(-int64(e.weight))
	s.remove(e)
}

// swap takes what is dirty for a flush and begins the next generation. The caller
// excludes apply. Rows that SQLite has no version of stay dirty if they are young; nil means
// that none are.
func (t *table[K, V]) swap(into []change[K, V], young func(*V) bool) []change[K, V] {
	left := t.dirty[:0]
	t.bytes = 0
	t.gen++
	for _, e := range t.dirty {
		c := change[K, V]{key: e.key, row: e.row, stored: e.stored}
		if c.young = young != nil && !e.stored && e.row != nil && young(e.row); c.young {
			t.renew(e)
			left = append(left, e)
			t.bytes += e.weight
		} else {
			e.stored = true
		}
		into = append(into, c)
	}
	clear(t.dirty[len(left):])
	t.dirty = left
	return into
}

// renew makes a row one of the next flush.
func (t *table[K, V]) renew(e *slot[K, V]) {
	s := &t.shards[e.hash%shards]
	s.mu.Lock()
	e.gen = t.gen
	s.mu.Unlock()
}

// flushed tells that SQLite has the changes of a swap, the newest one, and evicts
// what is cold or over the bound.
func (t *table[K, V]) flushed(gen uint64, changes []change[K, V]) {
	t.complete.Store(gen)
	safe := t.safe()
	for _, c := range changes {
		if c.row == nil || t.cold != nil && t.cold(c.row) {
			t.release(c.key, safe)
		}
	}
	if t.limit == 0 {
		return
	}
	for i := range t.shards {
		s := &t.shards[(i+int(gen%shards))%shards] // each time another one first
		s.mu.Lock()
		if len(s.ring) > t.limit || t.heavy() {
			t.evict(s)
		}
		s.mu.Unlock()
	}
}

// sized takes note of the weight of a row.
func (t *table[K, V]) sized(weight int) {
	if weight > largeRow && !t.large.Load() {
		t.large.Store(true)
	}
}

// weigh returns the weight of a row, if it is in memory.
func (t *table[K, V]) weigh(key K) (int, bool) {
	s, hash := t.lock(key)
	defer s.mu.Unlock()
	if e := s.find(hash, key); e != nil {
		return e.weight, true
	}
	return 0, false
}

// heavy reports whether the rows in memory are over their bound in bytes.
func (t *table[K, V]) heavy() bool { return t.most > 0 && t.held.Load() > t.most }

// release removes a row from memory, unless it has changed again.
func (t *table[K, V]) release(key K, safe uint64) {
	s, hash := t.lock(key)
	if e := s.find(hash, key); e != nil && e.gen <= safe {
		t.drop(s, e)
	}
	s.mu.Unlock()
}

// safe is the newest generation of which rows may be evicted: SQLite has them, and
// so does every reader under way.
func (t *table[K, V]) safe() uint64 { return min(t.complete.Load(), t.pins.oldest()) }

// evict removes clean rows until the shard is within its bound, and the table within
// that in bytes, those first that
// were not used since the hand last came by.
func (t *table[K, V]) evict(s *shard[K, V]) {
	safe := t.safe()
	for tries := 2 * len(s.ring); tries > 0 && (len(s.ring) > t.limit || t.heavy()); tries-- {
		if s.hand >= len(s.ring) {
			s.hand = 0
		}
		if len(s.ring) == 0 {
			return
		}
		e := s.ring[s.hand]
		switch {
		case e.gen > safe:
			s.hand++
		case e.used:
			e.used = false
			s.hand++
		default:
			t.drop(s, e)
		}
	}
}

// each calls f for every row in memory, in no order.
func (t *table[K, V]) each(f func(K, *V)) {
	for i := range t.shards {
		s := &t.shards[i]
		s.mu.Lock()
		for _, e := range s.ring {
			if e.row != nil {
				f(e.key, e.row)
			}
		}
		s.mu.Unlock()
	}
}

// pins are the readers under way, each with the generation that was complete when
// it began. What a reader may see an old version of must stay in the overlay
// until it is done, else it would put that old version into the cache.
type pins struct {
	mu     sync.Mutex
	active map[*pin]struct{}
}

type pin struct{ gen uint64 }

func (p *pins) add(gen uint64) *pin {
	x := &pin{gen}
	p.mu.Lock()
	if p.active == nil {
		p.active = make(map[*pin]struct{})
	}
	p.active[x] = struct{}{}
	p.mu.Unlock()
	return x
}

func (p *pins) drop(x *pin) {
	p.mu.Lock()
	delete(p.active, x)
	p.mu.Unlock()
}

func (p *pins) oldest() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	least := uint64(math.MaxUint64)
	for x := range p.active {
		least = min(least, x.gen)
	}
	return least
}
