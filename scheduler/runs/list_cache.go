package runs

import (
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
)

// minCachedListBytes is the size below which reading the lists of a run again is cheaper than caching them.
const minCachedListBytes = 4 << 10

// loopListCache keeps the lists of a run's loops between its transitions. The zero value is ready for
// use. It is safe for concurrent use.
type loopListCache struct {
	mu        sync.Mutex
	byRun     map[job.ID]*workflow.LoopCache
	usedBytes int
}

// take removes and returns the lists of a run. They are empty if they were not cached.
func (c *loopListCache) take(id job.ID) *workflow.LoopCache {
	c.mu.Lock()
	defer c.mu.Unlock()
	cache := c.byRun[id]
	if cache == nil {
		return new(workflow.LoopCache)
	}
	delete(c.byRun, id)
	c.usedBytes -= cache.Size()
	return cache
}

// put returns lists to the cache after take, and evicts random others to stay within limit bytes.
func (c *loopListCache) put(id job.ID, cache *workflow.LoopCache, limit int) {
	n := cache.Size()
	if n < minCachedListBytes || n > limit {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for other, old := range c.byRun {
		if c.usedBytes+n <= limit {
			break
		}
		delete(c.byRun, other)
		c.usedBytes -= old.Size()
	}
	if c.byRun == nil {
		c.byRun = make(map[job.ID]*workflow.LoopCache)
	}
	c.byRun[id], c.usedBytes = cache, c.usedBytes+n
}
