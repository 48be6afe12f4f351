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

// insertOrFix inserts p, or moves it to its correct position.
func (h *agentHeap) insertOrFix(p *agentHeapEntry) { minheap.Put(&h.entries, p, h.order.prefers) }

func (h *agentHeap) remove(p *agentHeapEntry) { minheap.Remove(&h.entries, p, h.order.prefers) }

// groupLinkHeap orders groups by their first job. A position is updated immediately when the first job
// becomes earlier (insertOrPromote). When it becomes later, readyGroups.nextDispatchableGroup corrects
// the position once the group reaches the top.
type groupLinkHeap []*groupClassLink

// insertOrPromote inserts m, or moves it forward if its first job is now earlier.
func (h *groupLinkHeap) insertOrPromote(m *groupClassLink, first window.Job) {
	if !m.InHeap() || first.Before(m.sortKeyJob) {
		h.setSortKey(m, first)
	}
}

// setSortKey sorts m by first, inserting m if necessary.
func (h *groupLinkHeap) setSortKey(m *groupClassLink, first window.Job) {
	m.sortKeyJob = first
	minheap.Put(h, m, linkSortsBefore)
}

func (h *groupLinkHeap) remove(m *groupClassLink) { minheap.Remove(h, m, linkSortsBefore) }

func linkSortsBefore(a, b *groupClassLink) bool { return a.sortKeyJob.Before(b.sortKeyJob) }
