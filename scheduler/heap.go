package scheduler

import "github.com/orrery-io/orrery/scheduler/internal/window"

// agentHeap has the places of the agents with credit, the one that gets the next job first.
type agentHeap struct {
	entries []*agentEntry
	order   *placementOrder // nil is the least loaded first
}

// first returns the place in front, nil when there is none.
func (h *agentHeap) first() *agentEntry {
	if len(h.entries) == 0 {
		return nil
	}
	return h.entries[0]
}

// fix puts p into its place, whether or not it was in the heap.
func (h *agentHeap) fix(p *agentEntry) {
	if p.heapIndex == 0 {
		h.entries = append(h.entries, p)
		p.heapIndex = len(h.entries)
		h.up(p.heapIndex - 1)
		return
	}
	h.up(p.heapIndex - 1)
	h.down(p.heapIndex - 1)
}

func (h *agentHeap) remove(p *agentEntry) {
	if p.heapIndex == 0 {
		return
	}
	s := h.entries
	i, last := p.heapIndex-1, len(s)-1
	p.heapIndex = 0
	moved := s[last]
	s[last] = nil
	h.entries = s[:last]
	if i < last {
		s[i] = moved
		moved.heapIndex = i + 1
		h.fix(moved)
	}
}

func (h *agentHeap) up(i int) {
	s, p := h.entries, h.entries[i]
	for i > 0 {
		parent := (i - 1) / 2
		if !h.order.before(p, s[parent]) {
			break
		}
		s[i] = s[parent]
		s[i].heapIndex = i + 1
		i = parent
	}
	s[i] = p
	p.heapIndex = i + 1
}

func (h *agentHeap) down(i int) {
	s, p := h.entries, h.entries[i]
	for {
		child := 2*i + 1
		if child >= len(s) {
			break
		}
		if r := child + 1; r < len(s) && h.order.before(s[r], s[child]) {
			child = r
		}
		if !h.order.before(s[child], p) {
			break
		}
		s[i] = s[child]
		s[i].heapIndex = i + 1
		i = child
	}
	s[i] = p
	p.heapIndex = i + 1
}

// groupHeap has the groups with work, the one whose head comes first in front.
// Places are exact when a head has become earlier (offer) and lag when it has
// become later: class.best puts that right for the group in front.
type groupHeap []*groupLink

// push puts m into the heap, or forward in it when its head has become earlier.
func (h *groupHeap) push(m *groupLink, first window.Job) {
	if m.heapIndex == 0 {
		m.head = first
		*h = append(*h, m)
		m.heapIndex = len(*h)
		h.up(m.heapIndex - 1)
		return
	}
	if first.Before(m.head) {
		m.head = first
		h.up(m.heapIndex - 1)
	}
}

func (h *groupHeap) remove(m *groupLink) {
	if m.heapIndex == 0 {
		return
	}
	s := *h
	i, last := m.heapIndex-1, len(s)-1
	m.heapIndex = 0
	moved := s[last]
	s[last] = nil
	*h = s[:last]
	if i < last {
		s[i] = moved
		moved.heapIndex = i + 1
		h.up(i)
		h.down(moved.heapIndex - 1)
	}
}

func (h groupHeap) up(i int) {
	m := h[i]
	for i > 0 {
		parent := (i - 1) / 2
		if !m.head.Before(h[parent].head) {
			break
		}
		h[i] = h[parent]
		h[i].heapIndex = i + 1
		i = parent
	}
	h[i] = m
	m.heapIndex = i + 1
}

func (h groupHeap) down(i int) {
	m := h[i]
	for {
		child := 2*i + 1
		if child >= len(h) {
			break
		}
		if r := child + 1; r < len(h) && h[r].head.Before(h[child].head) {
			child = r
		}
		if !h[child].head.Before(m.head) {
			break
		}
		h[i] = h[child]
		h[i].heapIndex = i + 1
		i = child
	}
	h[i] = m
	m.heapIndex = i + 1
}
