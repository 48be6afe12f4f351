package runs

import (
	"container/list"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/chanutil"
)

// actionResource is a limited resource that actions use.
type actionResource int

const (
	queueEntries actionResource = iota // one per waiting action
	actionSlots                        // one per started action
	payloadBytes                       // the rendered payloads of started actions
	sendPermits                        // one per action whose request may have been sent; see action_claim.go
	numActionResources
)

// actionUsage holds an amount of each resource.
type actionUsage [numActionResources]int

// actionQueue decides when the actions of one kind start. It shares its resources fairly among
// namespaces, and among the chains of a namespace. A chain is a root run plus all the runs that the
// root caused, such as its loop iterations.
//
// Taking turns is not enough, because a slow action cannot be preempted. Each namespace and chain
// must also leave a part of every resource unused; see hasRoom.
//
// An actionQueue is guarded by leaderActionSet.mu.
type actionQueue struct {
	limits     actionUsage
	total      fairShareNode
	namespaces map[string]*fairShareNode
	chains     map[job.ID]*fairShareNode
	// wakeup signals that an action may be able to start.
	wakeup chan struct{}
}

// fairShareNode is the part of an actionQueue that belongs to a chain, to a namespace or to all
// namespaces. Each of these is the parent of the previous one.
type fairShareNode struct {
	parent *fairShareNode
	used   actionUsage
	// waiting lists a chain's waiting actions, oldest first. At the other levels, it lists the
	// child shares that have waiting actions, starting with the next one to be served.
	waiting list.List
	// turn is this share's element in parent.waiting, or nil.
	turn *list.Element
}

func newActionQueue(limits actionUsage) *actionQueue {
	return &actionQueue{limits: limits, namespaces: make(map[string]*fairShareNode), chains: make(map[job.ID]*fairShareNode), wakeup: make(chan struct{}, 1)}
}

// hasRoom reports whether the chain of a may use more of a resource. A namespace may use three
// quarters of what the other namespaces do not use. Within that amount:
//
//   - A chain that uses none of the resource always has room.
//   - A chain may use half of the queue entries that the namespace's other chains leave.
//   - A quarter of the slots and payload bytes is reserved for chains that use none. A chain may
//     take more only while the unreserved free amount exceeds its own usage plus its namespace's.
//     A few slow chains therefore cannot use up their namespace's share.
//
// The requested amount is not considered, so that a payload can be larger than its chain's share.
// A limit can therefore be exceeded by one payload.
func (q *actionQueue) hasRoom(a *leaderAction, r actionResource) bool {
	var namespace, chain int
	if s := q.namespaces[a.namespace]; s != nil {
		namespace = s.used[r]
	}
	if s := q.chains[a.chainRoot]; s != nil {
		chain = s.used[r]
	}
	if r != queueEntries && chain > 0 {
		return chain+namespace < q.limits[r]-q.limits[r]/4-q.total.used[r]
	}
	return 4*chain < q.roomInQuarters(namespace, r)
}

// roomInQuarters returns four times the amount that a namespace may add to its current usage.
func (q *actionQueue) roomInQuarters(namespaceUsage int, r actionResource) int {
	return 3*(q.limits[r]-q.total.used[r]) - namespaceUsage
}

// charge adds n, which may be negative, to the amount of a resource that a uses. It returns the
// share of a's chain. A share exists only while it uses something.
//
// A send permit is included in each slot, and in the queue entry of an action that needs no claim.
func (q *actionQueue) charge(a *leaderAction, r actionResource, n int) *fairShareNode {
	namespace, chain := q.namespaces[a.namespace], q.chains[a.chainRoot]
	if namespace == nil {
		namespace = &fairShareNode{parent: &q.total}
		q.namespaces[a.namespace] = namespace
	}
	if chain == nil {
		chain = &fairShareNode{parent: namespace}
		q.chains[a.chainRoot] = chain
	}
	for s := chain; s != nil; s = s.parent {
		s.used[r] += n
		if r == actionSlots || r == queueEntries && !a.needsClaim {
			s.used[sendPermits] += n
		}
	}
	if chain.used == (actionUsage{}) {
		delete(q.chains, a.chainRoot)
	}
	if namespace.used == (actionUsage{}) {
		delete(q.namespaces, a.namespace)
	}
	chanutil.Notify(q.wakeup)
	return chain
}

// push adds a waiting action to its chain's list: at the front if isRetry is set, and otherwise at
// the back.
func (q *actionQueue) push(a *leaderAction, isRetry bool) {
	chain := q.charge(a, queueEntries, 1)
	if a.entry = chain.waiting.PushBack(a); isRetry {
		chain.waiting.MoveToFront(a.entry)
	}
	for s := chain; s.parent != nil && s.turn == nil; s = s.parent {
		s.turn = s.parent.waiting.PushBack(s)
	}
}

// remove removes a waiting action. Its chain and its namespace go to the end of their lines.
func (q *actionQueue) remove(a *leaderAction) {
	chain := q.charge(a, queueEntries, -1)
	chain.waiting.Remove(a.entry)
	a.entry = nil
	for s := chain; s.parent != nil; s = s.parent {
		if s.waiting.Len() > 0 {
			s.parent.waiting.MoveToBack(s.turn)
		} else {
			s.parent.waiting.Remove(s.turn)
			s.turn = nil
		}
	}
}

// pop removes the next action that may start and gives it a slot. It returns nil if there is none.
//
//nolint:forcetypeassert // see fairShareNode.waiting
func (q *actionQueue) pop() *leaderAction {
	for n := q.total.waiting.Front(); n != nil; n = n.Next() {
		namespace := n.Value.(*fairShareNode)
		if q.roomInQuarters(namespace.used[actionSlots], actionSlots) <= 0 {
			continue
		}
		for c := namespace.waiting.Front(); c != nil; c = c.Next() {
			a := c.Value.(*fairShareNode).waiting.Front().Value.(*leaderAction)
			if (!a.hasLargePayload || q.hasRoom(a, payloadBytes)) && q.hasRoom(a, actionSlots) {
				q.charge(a, actionSlots, 1)
				q.remove(a)
				return a
			}
		}
	}
	return nil
}
