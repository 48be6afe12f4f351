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
// lazily:
//   - When a group gains an earlier job, insertOrPromote moves the group forward immediately.
//   - When a group loses its first job, the group stays in place. Once it reaches the top of the
//     heap, readyGroups.nextDispatchableGroup corrects its position.
type groupLinkHeap []*groupClassLink

// insertOrPromote inserts l into the heap, with the given job as its sort key. If l is already in
// the heap, the sort key changes only if the given job sorts before the current key.
func (h *groupLinkHeap) insertOrPromote(l *groupClassLink, first window.Job) {
	if !l.InHeap() || first.Before(l.sortKeyJob) {
		h.setSortKey(l, first)
	}
}

// setSortKey sets the job by which the link l is sorted, and moves l to its new place in the heap.
// If l is not in the heap, it is inserted.
func (h *groupLinkHeap) setSortKey(l *groupClassLink, first window.Job) {
	l.sortKeyJob = first
	minheap.Put(h, l, linkSortsBefore)
}

func (h *groupLinkHeap) remove(l *groupClassLink) { minheap.Remove(h, l, linkSortsBefore) }

func linkSortsBefore(a, b *groupClassLink) bool { return a.sortKeyJob.Before(b.sortKeyJob) }
