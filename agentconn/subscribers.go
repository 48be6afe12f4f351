package agentconn

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/internal/sliceutil"
)

// subscribers indexes subscribers by key. The zero value is empty. It is safe for concurrent use.
type subscribers[K, S comparable] struct {
	count atomic.Int64 // allows skipping the lock when there are no subscribers

	mu    sync.Mutex
	byKey map[K][]S
}

func (x *subscribers[K, S]) add(key K, s S) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.byKey == nil {
		x.byKey = make(map[K][]S)
	}
	x.byKey[key] = append(x.byKey[key], s)
	x.count.Add(1)
}

// remove must be called once for each call of add.
func (x *subscribers[K, S]) remove(key K, s S) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.byKey[key] = sliceutil.Remove(x.byKey[key], s)
	if len(x.byKey[key]) == 0 {
		delete(x.byKey, key)
	}
	x.count.Add(-1)
}

// get returns a snapshot of a key's subscribers.
func (x *subscribers[K, S]) get(key K) []S {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.Clone(x.byKey[key])
}
