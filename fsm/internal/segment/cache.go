package segment

import (
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

// maxCachedBlocks is how many folds are kept, of little more than targetBlockBytes
// each: jobs are often asked for one after the other.
const maxCachedBlocks = 64

// blockCache has the folds that were read last.
type blockCache struct {
	mu         sync.Mutex
	clearCount uint64        // lets put detect blocks that were read before a clear
	blocks     [][]PackedJob // the jobs of each, the newest last
}

// clear forgets all, when segments were written anew.
func (c *blockCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clearCount++
	clear(c.blocks)
	c.blocks = c.blocks[:0]
}

// find returns a job of any fold that is here, or nil and what put wants to know.
func (c *blockCache) find(id job.ID) (p *PackedJob, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, jobs := range c.blocks {
		if id < jobs[0].ID || id > jobs[len(jobs)-1].ID {
			continue
		}
		if p := findPacked(jobs, id); p != nil {
			return p, c.clearCount
		}
	}
	return nil, c.clearCount
}

// put keeps the jobs of a fold that was read after find, unless it may have been written anew
// since.
func (c *blockCache) put(jobs []PackedJob, epoch uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if epoch != c.clearCount {
		return
	}
	if len(c.blocks) == maxCachedBlocks {
		c.blocks = slices.Delete(c.blocks, 0, 1)
	}
	c.blocks = append(c.blocks, jobs)
}
