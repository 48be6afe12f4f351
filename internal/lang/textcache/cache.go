package textcache

import (
	"cmp"
	"sync"
)

const defaultMaxBytes = 16 << 20

// Limits bounds the size of a Cache.
type Limits struct {
	// MaxBytes limits the total estimated size of the values. The default is 16 MiB.
	MaxBytes int
	// MaxEntries limits the number of values. By default, only MaxBytes applies.
	MaxEntries int
}

// Cache maps source text to a value. The zero value is ready for use, and is safe for concurrent use.
type Cache[V any] struct {
	mu             sync.Mutex
	valuesByText   map[string]V
	estimatedBytes int
}

// Get returns the value that is cached for text, if any.
func (c *Cache[V]) Get(text string) (V, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	value, ok := c.valuesByText[text]
	return value, ok
}

// Add caches value unless text already has one, and returns the cached value. If value does not fit,
// Add first empties the cache, so the newest value stays even if it alone exceeds the limits.
func (c *Cache[V]) Add(text string, value V, estimatedBytes int, limits Limits) V {
	c.mu.Lock()
	defer c.mu.Unlock()
	if cached, ok := c.valuesByText[text]; ok {
		return cached
	}

	exceedsBytes := c.estimatedBytes+estimatedBytes > cmp.Or(limits.MaxBytes, defaultMaxBytes)
	exceedsEntries := limits.MaxEntries > 0 && len(c.valuesByText) >= limits.MaxEntries
	if c.valuesByText == nil || exceedsBytes || exceedsEntries {
		c.valuesByText = make(map[string]V)
		c.estimatedBytes = 0
	}

	c.valuesByText[text] = value
	c.estimatedBytes += estimatedBytes
	return value
}

// Len returns the number of cached values.
func (c *Cache[V]) Len() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.valuesByText)
}
