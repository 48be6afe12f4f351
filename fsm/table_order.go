package fsm

import (
	"iter"
	"sync"

	"github.com/google/btree"
)

// orderDegree is the degree of the B-tree.
const orderDegree = 16

// rowOrder has the rows of a resident table by their keys, for kinds with so many rows that sorting them for
// each list would cost more than the list. A nil rowOrder keeps nothing.
type rowOrder[K comparable, V any] struct {
	mu   sync.Mutex
	tree *btree.BTreeG[keyedRow[K, V]]
}

type keyedRow[K comparable, V any] struct {
	key K
	row *V
}

// orderedBy has the rows kept in order from now on, and returns r. There must be none yet.
func (r *rows[K, V]) orderedBy(compare func(a, b K) int) *rows[K, V] {
	r.order = &rowOrder[K, V]{tree: btree.NewG(orderDegree, func(a, b keyedRow[K, V]) bool { return compare(a.key, b.key) < 0 })}
	return r
}

// set keeps the newest version of a row; nil deletes it.
func (o *rowOrder[K, V]) set(key K, row *V) {
	if o == nil {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if row == nil {
		o.tree.Delete(keyedRow[K, V]{key: key})
	} else {
		o.tree.ReplaceOrInsert(keyedRow[K, V]{key, row})
	}
}

// from returns the rows from a key on, as they are at the call. A slow reader does not hold up apply: the tree
// is copied on write.
func (o *rowOrder[K, V]) from(key K) iter.Seq[*V] {
	o.mu.Lock()
	defer o.mu.Unlock()
	tree := o.tree.Clone()
	return func(yield func(*V) bool) {
		tree.AscendGreaterOrEqual(keyedRow[K, V]{key: key}, func(x keyedRow[K, V]) bool { return yield(x.row) })
	}
}
