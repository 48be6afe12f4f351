package logstore

import (
	"sync"

	"github.com/hashicorp/raft"
)

// maxCachedEntries is the maximum number of recent entries that are kept in memory, so that Raft
// can replicate and apply them without reading the disk.
const maxCachedEntries = 64

// Cache keeps the newest log entries in memory, limited by both count and total size. The newest
// entry is always cached.
//
// Cache is used instead of raft.LogCache, which limits only the number of entries. A single entry
// can be several megabytes, so raft.LogCache could use too much memory.
type Cache struct {
	*Store
	maxBytes int

	mu          sync.RWMutex
	entries     [maxCachedEntries]*raft.Log // ring buffer, by log index
	oldestIndex uint64
	cachedBytes int
}

var (
	_ raft.LogStore          = (*Cache)(nil)
	_ raft.MonotonicLogStore = (*Cache)(nil)
)

// NewCache returns a Cache for s that holds at most maxBytes of entry data.
func NewCache(s *Store, maxBytes int) *Cache { return &Cache{Store: s, maxBytes: maxBytes} }

// GetLog implements raft.LogStore.
func (c *Cache) GetLog(index uint64, l *raft.Log) error {
	c.mu.RLock()
	cached := c.entries[index%maxCachedEntries]
	c.mu.RUnlock()
	if cached != nil && cached.Index == index {
		*l = *cached
		return nil
	}
	return c.Store.GetLog(index, l)
}

// StoreLog implements raft.LogStore.
func (c *Cache) StoreLog(l *raft.Log) error { return c.StoreLogs([]*raft.Log{l}) }

// StoreLogs implements raft.LogStore.
func (c *Cache) StoreLogs(logs []*raft.Log) error {
	if err := c.Store.StoreLogs(logs); err != nil {
		return err
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	for _, entry := range logs {
		c.evict(entry.Index)
		c.entries[entry.Index%maxCachedEntries] = entry
		c.cachedBytes += len(entry.Data)

		// The ring has already overwritten anything older than its capacity.
		c.oldestIndex = max(c.oldestIndex, entry.Index-min(entry.Index, maxCachedEntries-1))
		for c.cachedBytes > c.maxBytes && c.oldestIndex < entry.Index {
			c.evict(c.oldestIndex)
			c.oldestIndex++
		}
	}
	return nil
}

// evict clears the slot for the given index. The caller must hold c.mu.
func (c *Cache) evict(index uint64) {
	if old := c.entries[index%maxCachedEntries]; old != nil {
		c.cachedBytes -= len(old.Data)
		c.entries[index%maxCachedEntries] = nil
	}
}

// DeleteRange implements raft.LogStore.
func (c *Cache) DeleteRange(low, high uint64) error {
	c.mu.Lock()
	clear(c.entries[:])
	c.cachedBytes = 0
	c.oldestIndex = 0
	c.mu.Unlock()
	return c.Store.DeleteRange(low, high)
}
