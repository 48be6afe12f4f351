package schedules

import (
	"container/heap"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/cron"
	"github.com/orrery-io/orrery/internal/due"
)

// plan is when a schedule is to be looked at next. What it plans is in its row.
type plan struct {
	key job.Key
	// due is wall time; 0 means at once, noMoment never.
	due job.Time
	// place is the index in the heap plus one; 0 means that the plan is queued or a loop has it.
	place int
	// again means that the schedule was changed while the plan was not in the heap.
	again bool
	gone  bool
	// noSpace means that a command of its latest turn was rejected for lack of disk space.
	noSpace bool

	// rule is that of revision rev; nil before it was needed, or if it is too large to cache.
	rule *cron.Rule
	rev  uint64
}

// noMoment is later than every time, and never longer than every duration.
const (
	noMoment = job.Time(1<<63 - 1)
	never    = time.Duration(1<<63 - 1)
)

// plans are the schedules of a term, the one that is due first in front. They go by
// the wall clock, because what is planned does; so they are no timers of the term.
type plans struct {
	mu    sync.Mutex
	byKey map[job.Key]*plan
	heap  planHeap
	kick  chan struct{} // capacity 1

	// ready holds the due plans in the order of their turns. A plan that is still due after its
	// turn goes to the end, so a long catch-up does not starve other schedules.
	ready []*plan
	// blocked holds the plans that wait for disk space. From retryAt on they alternate with the
	// ready ones, until there is another rejection.
	blocked     []*plan
	retryAt     time.Time
	blockedTurn bool
}

func newPlans() plans {
	return plans{byKey: make(map[job.Key]*plan), kick: make(chan struct{}, 1)}
}

// wake has a loop look at what is due.
func (p *plans) wake() {
	select {
	case p.kick <- struct{}{}:
	default:
	}
}

// load takes in a row that the term begins with. The first moment to look at it is
// known without its rule, which is expensive to make.
func (p *plans) load(row *job.Schedule) {
	x := &plan{key: row.Key(), due: rowDue(row)}
	p.byKey[x.key] = x
	p.heap = append(p.heap, x)
	x.place = len(p.heap)
}

// init puts what was loaded in order.
func (p *plans) init() { heap.Init(&p.heap) }

// rowDue is when a schedule is to be looked at, as far as its row tells.
func rowDue(row *job.Schedule) job.Time {
	switch {
	case row.Paused && row.PausedUntil == 0:
		return noMoment
	case row.Paused:
		return row.PausedUntil
	case row.Agent != "":
		return noMoment
	case row.PausedThrough > row.Cursor && row.Next != 0 && row.Next <= row.PausedThrough:
		return 0
	case row.Next == 0:
		return noMoment
	default:
		return due.FireAt(row, row.Next)
	}
}

// look has a schedule looked at now, because it was made or changed.
func (p *plans) look(key job.Key) {
	p.mu.Lock()
	defer p.mu.Unlock()
	x := p.byKey[key]
	switch {
	case x == nil:
		x = &plan{key: key}
		p.byKey[key] = x
		heap.Push(&p.heap, x)
	case x.place == 0:
		x.again = true
	default:
		x.due = 0
		heap.Fix(&p.heap, x.place-1)
	}
	p.wake()
}

// take returns the plan whose turn it is. If none is due, it returns nil and how long to wait.
func (p *plans) take(now job.Time) (x *plan, wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for len(p.heap) > 0 && p.heap[0].due <= now {
		p.ready = append(p.ready, heap.Pop(&p.heap).(*plan))
	}
	wait = never
	if len(p.blocked) > 0 {
		wait = time.Until(p.retryAt)
	}
	queue := &p.ready
	if p.blockedTurn = !p.blockedTurn; wait <= 0 && (p.blockedTurn || len(p.ready) == 0) {
		queue = &p.blocked
	}
	if len(*queue) > 0 {
		x, (*queue)[0] = (*queue)[0], nil
		*queue = (*queue)[1:]
		return x, 0
	}
	if len(p.heap) > 0 && p.heap[0].due != noMoment {
		wait = min(wait, p.heap[0].due.Sub(now).Duration())
	}
	return nil, wait
}

// give puts plans back after their turn.
func (p *plans) give(back []*plan) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, x := range back {
		noSpace := x.noSpace
		x.noSpace = false
		switch {
		case x.again:
			x.again, x.gone, x.due = false, false, 0
		case x.gone:
			delete(p.byKey, x.key)
			continue
		case noSpace:
			p.blocked = append(p.blocked, x)
			if now := time.Now(); !p.retryAt.After(now) {
				p.retryAt = now.Add(diskPause)
			}
			continue
		}
		heap.Push(&p.heap, x)
	}
}

// count is how many schedules there are.
func (p *plans) count() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.byKey)
}

// planHeap implements heap.Interface.
type planHeap []*plan

func (h planHeap) Len() int           { return len(h) }
func (h planHeap) Less(i, j int) bool { return h[i].due < h[j].due }

func (h planHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place, h[j].place = i+1, j+1
}

// Push implements heap.Interface.
func (h *planHeap) Push(x any) {
	p := x.(*plan)
	*h = append(*h, p)
	p.place = len(*h)
}

// Pop implements heap.Interface.
func (h *planHeap) Pop() any {
	s := *h
	p := s[len(s)-1]
	s[len(s)-1] = nil
	*h = s[:len(s)-1]
	p.place = 0
	return p
}
