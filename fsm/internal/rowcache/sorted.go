package rowcache

import (
	"iter"
	"sync"

	"github.com/google/btree"
)

// SortedTable is a Table that can also list its rows in key order. Use it for tables that are
// entirely in memory and too large to sort for each request.
type SortedTable[K comparable, V any] struct {
	*Table[K, V]
	// RowsFrom returns a snapshot of the rows whose keys are greater than or equal to key. It is
	// safe for concurrent use, and a slow consumer does not block the writer.
	RowsFrom func(key K) iter.Seq[*V]
}

// WithSortedIndex adds a sorted index to t. The table must be empty and must never evict rows.
// WithSortedIndex wraps the functions of t that change rows, so changes made directly through t
// also update the index.
func WithSortedIndex[K comparable, V any](t *Table[K, V], compare func(a, b K) int) SortedTable[K, V] {
	const degree = 16
	i := &sortedIndex[K]{tree: btree.NewG(degree, func(a, b indexItem[K]) bool { return compare(a.key, b.key) < 0 })}
	update := func(key K, row *V) {
		if row == nil {
			i.delete(key)
		} else {
			i.set(key, row)
		}
	}
	base := *t
	t.Put = func(key K, row *V) { base.Put(key, row); update(key, row) }
	t.PutGrown = func(key K, row *V, extraBytes int) { base.PutGrown(key, row, extraBytes); update(key, row) }
	t.Insert = func(key K, row *V) { base.Insert(key, row); update(key, row) }
	t.Remove = func(key K) { t.Put(key, nil) }
	t.CacheIfAbsent = func(key K, row *V) *V {
		row = base.CacheIfAbsent(key, row)
		update(key, row)
		return row
	}
	return SortedTable[K, V]{Table: t, RowsFrom: func(key K) iter.Seq[*V] {
		tree := i.snapshot()
		return func(yield func(*V) bool) {
			tree.AscendGreaterOrEqual(indexItem[K]{key: key}, func(item indexItem[K]) bool { return yield(item.row.(*V)) })
		}
	}}
}

// sortedIndex is a copy-on-write B-tree of rows.
type sortedIndex[K comparable] struct {
	mu   sync.Mutex
	tree *btree.BTreeG[indexItem[K]]
}

type indexItem[K comparable] struct {
	key K
	row any
}

func (i *sortedIndex[K]) set(key K, row any) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.tree.ReplaceOrInsert(indexItem[K]{key, row})
}

func (i *sortedIndex[K]) delete(key K) {
	i.mu.Lock()
	defer i.mu.Unlock()
	i.tree.Delete(indexItem[K]{key: key})
}

func (i *sortedIndex[K]) snapshot() *btree.BTreeG[indexItem[K]] {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.tree.Clone()
}
