package memory

import (
	"sync"
	"weak"
)

// Cache retains values that are expensive to compute, up to a total size. When it is full, it
// evicts random values. It is safe for concurrent use.
//
// The cache keeps a weak pointer to each value that was evicted or is too large to retain. Get
// still returns such a value until the garbage collector frees it. A value therefore stays
// available as long as any caller has a reference to it.
//
// Cache is an interface in order to keep builds fast. The methods of a generic struct would be
// compiled again in every package that can reach a cache through a field. Behind an interface, they
// are compiled only in the packages that call NewCache.
type Cache[K comparable, V any] interface {
	// Get returns the value of key, or nil.
	Get(key K) *V
	// GetIfRetained is like Get but returns nil for an evicted or oversized value, which the
	// garbage collector may free at any time.
	GetIfRetained(key K) *V
	// Put sets the value of key. bytes is its estimated size.
	Put(key K, v *V, bytes int)
	// Delete removes the value of key.
	Delete(key K)
	// Prune removes the entries that are no longer useful:
	//   - Entries whose values the garbage collector has freed.
	//   - Retained entries for which obsolete(key) returns true.
	//
	// No lock is held while the callback runs.
	Prune(obsolete func(K) bool)
	// Bytes returns the total size of the retained values.
	Bytes() int
}

type cache[K comparable, V any] struct {
	mu                        sync.Mutex
	limitBytes, retainedBytes int
	retained                  map[K]sizedValue[*V]
	weakEntries               map[K]sizedValue[weak.Pointer[V]]
}

type sizedValue[P any] struct {
	value P
	bytes int
}

// NewCache returns a cache that retains at most limit bytes. Call Prune periodically.
func NewCache[K comparable, V any](limit int) Cache[K, V] {
	return &cache[K, V]{
		limitBytes:  limit,
		retained:    make(map[K]sizedValue[*V]),
		weakEntries: make(map[K]sizedValue[weak.Pointer[V]]),
	}
}

func (c *cache[K, V]) Get(key K) *V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry, ok := c.retained[key]; ok {
		return entry.value
	}

	entry := c.weakEntries[key]
	value := entry.value.Value()
	if value != nil && entry.bytes <= c.limitBytes {
		c.put(key, value, entry.bytes)
	}
	return value
}

func (c *cache[K, V]) GetIfRetained(key K) *V {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.retained[key].value
}

func (c *cache[K, V]) Put(key K, value *V, bytes int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.put(key, value, bytes)
}

func (c *cache[K, V]) put(key K, value *V, bytes int) {
	c.remove(key)
	if bytes > c.limitBytes {
		c.weakEntries[key] = sizedValue[weak.Pointer[V]]{weak.Make(value), bytes}
		return
	}

	for evicted, entry := range c.retained {
		if c.retainedBytes+bytes <= c.limitBytes {
			break
		}
		c.remove(evicted)
		c.weakEntries[evicted] = sizedValue[weak.Pointer[V]]{weak.Make(entry.value), entry.bytes}
	}

	c.retained[key] = sizedValue[*V]{value, bytes}
	c.retainedBytes += bytes
}

func (c *cache[K, V]) Delete(key K) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(key)
}

func (c *cache[K, V]) remove(key K) {
	c.retainedBytes -= c.retained[key].bytes
	delete(c.retained, key)
	delete(c.weakEntries, key)
}

func (c *cache[K, V]) Prune(obsolete func(K) bool) {
	c.mu.Lock()
	for key, entry := range c.weakEntries {
		if entry.value.Value() == nil {
			delete(c.weakEntries, key)
		}
	}
	keys := make([]K, 0, len(c.retained))
	for key := range c.retained {
		keys = append(keys, key)
	}
	c.mu.Unlock()

	for _, key := range keys {
		if obsolete(key) {
			c.Delete(key)
		}
	}
}

func (c *cache[K, V]) Bytes() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.retainedBytes
}
