package scheduler

import "time"

// timer is one moment at which something must be looked at again. It is embedded
// in what it belongs to, so that setting it costs no allocation. The zero timer is
// not set.
type timer struct {
	at time.Duration
	// heapIndex is the index in the heap plus one; 0 means not set.
	heapIndex int
	owner     timerHandler
}

// timerHandler is what a timer belongs to.
type timerHandler interface {
	expire(t *term, now time.Duration, fx *effects)
}

// wakeups are the timers of a term, and the moment for which the timer loop is set.
type wakeups struct {
	timers    timers
	armed     time.Duration
	timerKick chan struct{} // see kick
}

// timers is a heap of timers, the earliest first.
type timers struct {
	heap []*timer
}

// set moves tm to at, whether or not it was set before.
func (h *timers) set(tm *timer, at time.Duration) {
	if tm.heapIndex == 0 {
		tm.at = at
		h.heap = append(h.heap, tm)
		tm.heapIndex = len(h.heap)
		h.up(len(h.heap) - 1)
		return
	}
	if tm.at == at {
		return
	}
	earlier := at < tm.at
	tm.at = at
	if earlier {
		h.up(tm.heapIndex - 1)
	} else {
		h.down(tm.heapIndex - 1)
	}
}

// stop takes tm out; it does nothing when tm is not set.
func (h *timers) stop(tm *timer) {
	if tm.heapIndex == 0 {
		return
	}
	i, last := tm.heapIndex-1, len(h.heap)-1
	tm.heapIndex = 0
	if i != last {
		h.heap[i] = h.heap[last]
		h.heap[i].heapIndex = i + 1
	}
	h.heap[last] = nil
	h.heap = h.heap[:last]
	if i < last {
		h.down(i)
		h.up(i)
	}
}

// next returns the earliest moment.
func (h *timers) next() (time.Duration, bool) {
	if len(h.heap) == 0 {
		return 0, false
	}
	return h.heap[0].at, true
}

// popDue takes out and returns the earliest timer that is not later than now, nil
// when there is none.
func (h *timers) popDue(now time.Duration) *timer {
	if len(h.heap) == 0 || h.heap[0].at > now {
		return nil
	}
	tm := h.heap[0]
	h.stop(tm)
	return tm
}

func (h *timers) up(i int) {
	tm := h.heap[i]
	for i > 0 {
		parent := (i - 1) / 2
		if h.heap[parent].at <= tm.at {
			break
		}
		h.heap[i] = h.heap[parent]
		h.heap[i].heapIndex = i + 1
		i = parent
	}
	h.heap[i] = tm
	tm.heapIndex = i + 1
}

func (h *timers) down(i int) {
	tm := h.heap[i]
	for {
		child := 2*i + 1
		if child >= len(h.heap) {
			break
		}
		if r := child + 1; r < len(h.heap) && h.heap[r].at < h.heap[child].at {
			child = r
		}
		if h.heap[child].at >= tm.at {
			break
		}
		h.heap[i] = h.heap[child]
		h.heap[i].heapIndex = i + 1
		i = child
	}
	h.heap[i] = tm
	tm.heapIndex = i + 1
}
