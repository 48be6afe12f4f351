package scheduler

import (
	"github.com/orrery-io/orrery/scheduler/internal/minheap"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// agentHeap has the places of the agents with credit, the one that gets the next job first.
type agentHeap struct {
	entries []*agentHeapEntry
	order   *placementOrder // nil is the least loaded first
}

// first returns the place in front, nil when there is none.
func (h *agentHeap) first() *agentHeapEntry {
	if len(h.entries) == 0 {
		return nil
	}
	return h.entries[0]
}

// insertOrFix inserts e, or moves it to its correct position.
func (h *agentHeap) insertOrFix(e *agentHeapEntry) { minheap.Put(&h.entries, e, h.order.prefers) }

func (h *agentHeap) remove(e *agentHeapEntry) { minheap.Remove(&h.entries, e, h.order.prefers) }

// groupLinkHeap orders groups by their first job. A position is updated immediately when the first job
// becomes earlier (insertOrPromote). When it becomes later, readyGroups.nextDispatchableGroup corrects
// the position once the group reaches the top.
type groupLinkHeap []*groupClassLink

// insertOrPromote inserts l, or moves it forward if its first job is now earlier.
func (h *groupLinkHeap) insertOrPromote(l *groupClassLink, first window.Job) {
	if !l.InHeap() || first.Before(l.sortKeyJob) {
		h.setSortKey(l, first)
	}
}

// setSortKey sorts l by first, inserting l if necessary.
func (h *groupLinkHeap) setSortKey(l *groupClassLink, first window.Job) {
	l.sortKeyJob = first
	minheap.Put(h, l, linkSortsBefore)
}

func (h *groupLinkHeap) remove(l *groupClassLink) { minheap.Remove(h, l, linkSortsBefore) }

func linkSortsBefore(a, b *groupClassLink) bool { return a.sortKeyJob.Before(b.sortKeyJob) }
