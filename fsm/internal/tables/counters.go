package tables

import (
	"context"
	"sync"

	"github.com/orrery-io/orrery/fsm/database"
	"github.com/orrery-io/orrery/fsm/internal/rowcache"
	"github.com/orrery-io/orrery/fsm/record"
)

// counters is a resident table whose rows change with almost every command. They are therefore
// updated in place, under a lock. Only the goroutine that applies log entries may write.
//
// The type has no methods, for the reason given in package rowcache.
type counters[K comparable, V any] struct {
	mu    sync.RWMutex // guards rows and their contents
	rows  map[K]*V
	dirty map[K]bool
	// onResize is called with 1 after a row is added, and with -1 after one is removed.
	onResize func(key K, n int)

	// Consecutive commands usually update the same row. If last is not nil, it is already dirty.
	lastKey K
	last    *V
}

// counterRowBytes is the approximate memory used by a row of counters.
const counterRowBytes = 400

// addCounters adds a table of counters. store.load must pass each stored row to updateRow.
func addCounters[K comparable, V any, P record.DocumentPtr[V]](s *Set, store storage[K, V],
	onResize func(K, int),
) *counters[K, V] {
	addBytes := s.newResidentCounter(store.Name)
	c := &counters[K, V]{
		rows:  map[K]*V{},
		dirty: map[K]bool{},
		onResize: func(key K, n int) {
			addBytes(n * counterRowBytes)
			onResize(key, n)
		},
	}

	markClean := func() {
		c.dirty = map[K]bool{}
		c.last = nil
	}

	var flushing []rowcache.Change[K, V]
	s.add(table{
		Spec:          store.Spec,
		checkResident: decodeAll[V, P]("SELECT doc FROM " + store.Name),
		load: func(ctx context.Context) error {
			defer markClean()
			return store.load(ctx)
		},
		dirtyBytes: func() int { return counterRowBytes * len(c.dirty) },
		takeDirty: func() int {
			flushing = nil
			for key := range c.dirty { // map order affects only the order in which different rows are written
				change := rowcache.Change[K, V]{Key: key}
				if row := c.rows[key]; row != nil {
					change.Row = new(copyRow(row))
				}
				flushing = append(flushing, change)
			}
			markClean()
			return len(flushing)
		},
		write: func(tx *database.Tx) error { return writeChanges[K, V, P](tx, store, flushing) },
	})
	return c
}

// updateRow passes a row to change, or a zero row if there is none. It deletes the row if change
// returns false.
func updateRow[K comparable, V any](c *counters[K, V], key K, change func(*V) (keep bool)) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.last == nil || c.lastKey != key {
		if c.rows[key] == nil {
			c.rows[key] = new(V)
			c.onResize(key, 1)
		}
		c.lastKey = key
		c.last = c.rows[key]
		c.dirty[key] = true
	}

	if !change(c.last) {
		delete(c.rows, key)
		c.last = nil
		c.onResize(key, -1)
	}
}

// copyCounters returns a copy of the matching rows, in no particular order.
func copyCounters[K comparable, V any](c *counters[K, V], match func(*V) bool) (copies []V) {
	c.mu.RLock()
	defer c.mu.RUnlock()
	for _, row := range c.rows {
		if match(row) {
			copies = append(copies, copyRow(row))
		}
	}
	return copies
}

// copyRow returns a copy that later updates do not affect. A row needs a Clone method if updates modify
// memory that it refers to.
func copyRow[V any](row *V) V {
	if r, ok := any(row).(interface{ Clone() V }); ok {
		return r.Clone()
	}
	return *row
}
