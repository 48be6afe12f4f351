package rowcache

import (
	"iter"
	"sync"

	"github.com/google/btree"
)

// SortedTable is a Table that can also list its rows in key order. Use it for tables that are
// entirely in memory and too large to sort for each request.
type SortedTable[K comparable, V any] = SortedTableOf[K, *V]

// SortedTableOf is a [SortedTable] whose rows have the pointer type P.
type SortedTableOf[K comparable, P any] struct {
	*TableOf[K, P]
	// RowsFrom returns a snapshot of the rows whose keys are greater than or equal to key. It is
	// safe for concurrent use, and a slow consumer does not block the writer.
	RowsFrom func(key K) iter.Seq[P]
}

// WithSortedIndex adds a sorted index to t. The table must be empty and must never evict rows.
func WithSortedIndex[K comparable, V any](t *Table[K, V], compare func(a, b K) int) SortedTable[K, V] {
	const degree = 16
	var mu sync.Mutex
	index := btree.NewG(degree, func(a, b indexItem[K]) bool { return compare(a.key, b.key) < 0 })

	t.Observe(func(key K, _, row *V, _ int) {
		mu.Lock()
		defer mu.Unlock()
		if row == nil {
			index.Delete(indexItem[K]{key: key})
		} else {
			index.ReplaceOrInsert(indexItem[K]{key: key, row: row})
		}
	})

	return SortedTable[K, V]{
		TableOf: t,
		RowsFrom: func(key K) iter.Seq[*V] {
			mu.Lock()
			defer mu.Unlock()
			tree := index.Clone() // copy-on-write
			return func(yield func(*V) bool) {
				tree.AscendGreaterOrEqual(indexItem[K]{key: key}, func(item indexItem[K]) bool {
					return yield(item.row.(*V))
				})
			}
		},
	}
}

type indexItem[K comparable] struct {
	key K
	row any
}
