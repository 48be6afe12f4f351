package timerq

import "time"

// never is later than every timer.
const never = time.Duration(1<<63 - 1)

// Timer is one deadline. It is stored inside its owner, so setting it does not allocate. The zero
// Timer is not set.
type Timer struct {
	at time.Duration
	// heapIndex is the index in the heap plus one, or zero if the timer is not set.
	heapIndex int
	// Owner identifies what has expired when PopDue returns the timer.
	Owner any
}

// Queue is a heap of timers. It is not safe for concurrent use, except for Wake.
type Queue struct {
	heap []*Timer
	// armed is when the consumer will call PopDue next.
	armed time.Duration
	wake  chan struct{}
}

// New returns an empty Queue. It signals Wake only after the first call to Rearm.
func New() *Queue { return &Queue{wake: make(chan struct{}, 1)} }

// Wake returns a channel that is signaled when a timer is set earlier than the last call to Rearm
// expected.
func (h *Queue) Wake() <-chan struct{} { return h.wake }

// Set starts tm, or moves it if it is already set.
func (h *Queue) Set(tm *Timer, at time.Duration) {
	h.move(tm, at)
	if at < h.armed {
		h.armed = at
		select {
		case h.wake <- struct{}{}:
		default:
		}
	}
}

// Stop removes tm. It does nothing if tm is not set.
func (h *Queue) Stop(tm *Timer) {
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

// PopDue removes and returns the earliest timer that is not later than now, or returns nil.
func (h *Queue) PopDue(now time.Duration) *Timer {
	if len(h.heap) == 0 || h.heap[0].at > now {
		return nil
	}
	tm := h.heap[0]
	h.Stop(tm)
	return tm
}

// Rearm returns how long the consumer may sleep, unless Wake is signaled.
func (h *Queue) Rearm(now time.Duration) time.Duration {
	if len(h.heap) == 0 {
		h.armed = never
		return never
	}
	h.armed = h.heap[0].at
	return h.armed - now
}

func (h *Queue) move(tm *Timer, at time.Duration) {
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

func (h *Queue) up(i int) {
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

func (h *Queue) down(i int) {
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
