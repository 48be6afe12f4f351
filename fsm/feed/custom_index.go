package feed

import (
	"slices"
	"sort"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

const (
	// maxGaps limits a customIndex to 4 MiB.
	maxGaps = 1 << 18
	// minSkippedEntries is the length of a gap from which two queries around it are cheaper than one across it.
	minSkippedEntries = 4
)

// gap is a range of log entries without custom events. It excludes after and includes through.
type gap struct{ after, through uint64 }

// customIndex lists the known gaps between custom events, among the log entries that have left the ring. A
// subscription to custom events can then skip the entries of jobs, which are usually far more numerous. The
// ring adds the entries that it evicts. Entries from before a restart are added by the first such
// subscription that reads them.
type customIndex struct {
	mu   sync.Mutex
	gaps []gap // sorted, and never touching
}

// record notes that the given events are all events of a range of log entries.
func (c *customIndex) record(after, through uint64, events []model.Event) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i := range events {
		if e := &events[i]; e.Row == nil && e.Type.IsCustom() {
			c.add(gap{after, e.ID.Index - 1})
			after = e.ID.Index
		}
	}
	c.add(gap{after, through})
}

func (c *customIndex) add(g gap) {
	if g.through <= g.after {
		return
	}
	if len(c.gaps) == maxGaps {
		c.gaps = slices.Delete(c.gaps, 0, maxGaps/2)
	}

	first := c.search(g.after)
	end := first
	for ; end < len(c.gaps) && c.gaps[end].after <= g.through; end++ {
		g = gap{min(g.after, c.gaps[end].after), max(g.through, c.gaps[end].through)}
	}
	c.gaps = slices.Replace(c.gaps, first, end, g)
}

// search returns the position of the first gap that ends at or after a log index.
func (c *customIndex) search(index uint64) int {
	return sort.Search(len(c.gaps), func(i int) bool { return c.gaps[i].through >= index })
}

// skip advances a cursor over entries without custom events. It returns the log index up to which the
// caller should then read from SQLite, which is at most evictedThrough.
func (c *customIndex) skip(cursor *job.EventID, evictedThrough uint64) (last uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	i := c.search(cursor.Index)
	if i < len(c.gaps) && !cursor.Less(LastEventIDOfEntry(c.gaps[i].after)) {
		*cursor = LastEventIDOfEntry(min(c.gaps[i].through, evictedThrough))
		i++
	}

	for _, g := range c.gaps[i:min(i+maxEventsPerRead, len(c.gaps))] {
		if g.through-g.after >= minSkippedEntries {
			return min(g.after, evictedThrough)
		}
	}
	return evictedThrough
}

// hasOnlyCustom reports whether the set matches no built-in event type.
func (s eventTypeSet) hasOnlyCustom() bool {
	for t := range s {
		if !t.IsCustom() {
			return false
		}
	}
	return len(s) > 0
}
