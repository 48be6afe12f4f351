package fsm

import (
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

// foldsKept is how many folds are kept, of little more than foldBytes
// each: jobs are often asked for one after the other.
const foldsKept = 64

// foldCache has the folds that were read last.
type foldCache struct {
	mu    sync.Mutex
	times uint64     // it was cleared
	list  [][]packed // the jobs of each, the newest last
}

// clear forgets all, when segments were written anew.
func (c *foldCache) clear() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.times++
	clear(c.list)
	c.list = c.list[:0]
}

// find returns a job of any fold that is here, or nil and what put wants to know.
func (c *foldCache) find(id job.ID) (p *packed, times uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, jobs := range c.list {
		if id < jobs[0].id || id > jobs[len(jobs)-1].id {
			continue
		}
		if p := findPacked(jobs, id); p != nil {
			return p, c.times
		}
	}
	return nil, c.times
}

// put keeps the jobs of a fold that was read after find, unless it may have been written anew
// since.
func (c *foldCache) put(jobs []packed, times uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if times != c.times {
		return
	}
	if len(c.list) == foldsKept {
		c.list = slices.Delete(c.list, 0, 1)
	}
	c.list = append(c.list, jobs)
}
