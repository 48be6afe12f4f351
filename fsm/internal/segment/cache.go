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
	mu          sync.Mutex
	clearCount  uint64        // lets put detect blocks that were read before a clear
	jobsByBlock [][]PackedJob // the jobs of each, the newest last
}

// clear forgets all, when segments were written anew.
func (c *blockCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.clearCount++
	clear(c.jobsByBlock)
	c.jobsByBlock = c.jobsByBlock[:0]
}

// findJob returns a job of any fold that is here, or nil and what put wants to know.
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

// put keeps the jobs of a fold that was read after find, unless it may have been written anew
// since.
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
