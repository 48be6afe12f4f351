package runs

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// actionQueue decides when the actions of one kind start. Chains are served round-robin. A chain is a root run plus all the
// runs that the root caused, such as its loop iterations.
//
// An actionQueue is guarded by leaderActionSet.mu.
type actionQueue struct {
	slots, used int
	usedByChain map[job.ID]int
	// waiting holds the actions of each chain, oldest first. rotation lists the same chains, starting with the next
	// one to be served.
	waiting  map[job.ID][]*leaderAction
	rotation []job.ID
	// wakeup signals that an action may be able to start.
	wakeup chan struct{}
}

func newActionQueue(slots int) *actionQueue {
	return &actionQueue{
		slots:       slots,
		usedByChain: make(map[job.ID]int),
		waiting:     make(map[job.ID][]*leaderAction),
		wakeup:      make(chan struct{}, 1),
	}
}

// mayUseSlot reports whether a chain may take a free slot. A slow action cannot be preempted, so half of the slots
// are reserved for chains that have none. One chain can use a quarter.
func (q *actionQueue) mayUseSlot(chain job.ID) bool {
	own := q.usedByChain[chain]
	return own == 0 || own+q.used < q.slots/2
}

// charge adds n, which may be negative, to the slots that a uses.
func (q *actionQueue) charge(a *leaderAction, n int) {
	a.slots += n
	q.used += n
	q.usedByChain[a.chainRoot] += n
	if q.usedByChain[a.chainRoot] == 0 {
		delete(q.usedByChain, a.chainRoot)
	}
	chanutil.Notify(q.wakeup)
}

func (q *actionQueue) push(a *leaderAction) {
	if q.waiting[a.chainRoot] == nil {
		q.rotation = append(q.rotation, a.chainRoot)
	}
	q.waiting[a.chainRoot] = append(q.waiting[a.chainRoot], a)
	chanutil.Notify(q.wakeup)
}

// pop removes the next action that may take a slot. It returns nil if there is none.
func (q *actionQueue) pop() (action *leaderAction) {
	for unvisited := len(q.rotation); unvisited > 0 && action == nil && q.used < q.slots; unvisited-- {
		chain := q.rotation[0]
		waiting := q.waiting[chain]
		if q.mayUseSlot(chain) {
			action, waiting = waiting[0], waiting[1:]
		}

		q.rotation = q.rotation[1:]
		if len(waiting) > 0 {
			q.rotation = append(q.rotation, chain)
			q.waiting[chain] = waiting
		} else {
			delete(q.waiting, chain)
		}
	}
	return action
}
