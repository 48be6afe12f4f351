package segment

import (
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

// maxCachedBlocks is the number of decompressed blocks to cache, each about targetBlockBytes in
// size. The cache helps because neighboring jobs are often read one after another.
const maxCachedBlocks = 32

// blockCache holds the most recently read blocks.
type blockCache struct {
	mu sync.Mutex
	// clearCount lets put reject a block that was read before the cache was last cleared.
	clearCount  uint64
	jobsByBlock [][]PackedJob // the jobs of each cached block, newest block last
}

// clear empties the cache. It is called after segments have been rewritten.
func (c *blockCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clearCount++
	clear(c.jobsByBlock)
	c.jobsByBlock = c.jobsByBlock[:0]
}

// findJob returns a job from a cached block, or nil if the job is not cached. It also returns the
// cache's epoch: the number of times that the cache has been cleared. After a miss, read the block
// from SQLite and pass this epoch to blockCache.put.
func (c *blockCache) findJob(id job.ID) (p *PackedJob, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, jobs := range c.jobsByBlock {
		if id < jobs[0].ID || id > jobs[len(jobs)-1].ID {
			continue
		}
		if p := findPacked(jobs, id); p != nil {
			return p, c.clearCount
		}
	}
	return nil, c.clearCount
}

// put caches the jobs of a block. The epoch argument is the value that findJob returned before the
// block was read. If the cache has been cleared since then, put does nothing, because the block may
// be out of date.
func (c *blockCache) put(jobs []PackedJob, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch != c.clearCount {
		return
	}
	if len(c.jobsByBlock) == maxCachedBlocks {
		c.jobsByBlock = slices.Delete(c.jobsByBlock, 0, 1)
	}
	c.jobsByBlock = append(c.jobsByBlock, jobs)
}
