package scheduler

import (
	"github.com/orrery-io/orrery/scheduler/internal/minheap"
	"github.com/orrery-io/orrery/scheduler/internal/window"
)

// agentHeap holds the agents that have credit. The agent that receives the next job is at the top.
type agentHeap struct {
	entries []*agentHeapEntry
	order   *placementOrder // nil puts the least loaded agent first
}

// first returns the top entry, or nil if the heap is empty.
func (h *agentHeap) first() *agentHeapEntry {
	if len(h.entries) == 0 {
		return nil
	}
	return h.entries[0]
}

// insertOrFix inserts e, or moves it to its correct position.
func (h *agentHeap) insertOrFix(e *agentHeapEntry) { minheap.Put(&h.entries, e, h.order.prefers) }

func (h *agentHeap) remove(e *agentHeapEntry) { minheap.Remove(&h.entries, e, h.order.prefers) }

// groupLinkHeap is a heap of groups, ordered by each group's first job. The order is updated
// lazily. When a group gains an earlier job, insertOrPromote moves it forward immediately. When a
// group loses its first job, it keeps its position until it reaches the top of the heap, where
// readyGroups.nextDispatchableGroup moves it back.
type groupLinkHeap []*groupClassLink

// insertOrPromote inserts l, or moves it forward if its first job is now earlier.
func (h *groupLinkHeap) insertOrPromote(l *groupClassLink, first window.Job) {
	if !l.InHeap() || first.Before(l.sortKeyJob) {
		h.setSortKey(l, first)
	}
}

// setSortKey makes the given job the sort key of l and repositions l in the heap. It inserts l if
// necessary.
func (h *groupLinkHeap) setSortKey(l *groupClassLink, first window.Job) {
	l.sortKeyJob = first
	minheap.Put(h, l, linkSortsBefore)
}

func (h *groupLinkHeap) remove(l *groupClassLink) { minheap.Remove(h, l, linkSortsBefore) }

func linkSortsBefore(a, b *groupClassLink) bool { return a.sortKeyJob.Before(b.sortKeyJob) }
