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

// fix inserts p, or moves it to its correct position.
func (h *agentHeap) fix(p *agentHeapEntry) { minheap.Put(&h.entries, p, h.order.before) }

func (h *agentHeap) remove(p *agentHeapEntry) { minheap.Remove(&h.entries, p, h.order.before) }

// groupHeap orders groups by their first job. A position is updated immediately when the first job
// becomes earlier (insertOrPromote). When it becomes later, readyGroups.nextDispatchableGroup corrects
// the position once the group reaches the top.
type groupHeap []*groupLink

// push inserts m, or moves it forward if its first job is now earlier.
func (h *groupHeap) push(m *groupLink, first window.Job) {
	if !m.InHeap() || first.Before(m.head) {
		h.setHead(m, first)
	}
}

// setHead sorts m by first, inserting m if necessary.
func (h *groupHeap) setHead(m *groupLink, first window.Job) {
	m.head = first
	minheap.Put(h, m, headBefore)
}

func (h *groupHeap) remove(m *groupLink) { minheap.Remove(h, m, headBefore) }

func headBefore(a, b *groupLink) bool { return a.head.Before(b.head) }
