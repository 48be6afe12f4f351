package runs

import (
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/chanutil"
)

// maxRunsPerBatch is the maximum number of workflow runs in one proposal.
const maxRunsPerBatch = 500

// maxBatchComputeTime limits how long a shard spends computing one batch of transitions before it
// proposes the batch. Without this limit, a cheap transition could wait for hundreds of costly
// transitions in the same batch.
const maxBatchComputeTime = 20 * time.Millisecond

// queuedRun is a run in the queue of a shard.
type queuedRun struct {
	namespace string
	id        job.ID
}

// runQueue is a queue of runs in which namespaces take turns. It is safe for concurrent use.
type runQueue struct {
	mu        sync.Mutex
	queuedIDs map[job.ID]struct{}
	// queuesByNamespace holds the queued run IDs of each namespace, oldest first.
	// namespaceRoundRobin lists the same namespaces, starting with the next one to be served.
	queuesByNamespace   map[string][]job.ID
	namespaceRoundRobin []string
	wakeup              chan struct{}
}

func newRunQueue() *runQueue {
	return &runQueue{queuedIDs: make(map[job.ID]struct{}), queuesByNamespace: make(map[string][]job.ID), wakeup: make(chan struct{}, 1)}
}

// enqueue queues a run for a transition, unless the run is already queued.
func (q *runQueue) enqueue(namespace string, id job.ID) {
	q.mu.Lock()
	_, queued := q.queuedIDs[id]
	if !queued {
		q.queuedIDs[id] = struct{}{}
		if len(q.queuesByNamespace[namespace]) == 0 {
			q.namespaceRoundRobin = append(q.namespaceRoundRobin, namespace)
		}
		q.queuesByNamespace[namespace] = append(q.queuesByNamespace[namespace], id)
	}
	q.mu.Unlock()
	if !queued {
		chanutil.Notify(q.wakeup)
	}
}

// dequeue removes and returns the next run. Namespaces take turns, and each namespace yields its
// oldest queued run. dequeue returns false if the queue is empty.
//
// The argument lists the runs that are already in the current batch. If the next run is among them,
// dequeue also returns false, because a batch can hold only one transition per run.
func (q *runQueue) dequeue(taken []queuedRun) (queuedRun, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.namespaceRoundRobin) == 0 {
		return queuedRun{}, false
	}
	namespace := q.namespaceRoundRobin[0]
	ids := q.queuesByNamespace[namespace]
	if slices.ContainsFunc(taken, func(r queuedRun) bool { return r.id == ids[0] }) {
		return queuedRun{}, false
	}
	delete(q.queuedIDs, ids[0])
	if q.namespaceRoundRobin = q.namespaceRoundRobin[1:]; len(ids) == 1 {
		delete(q.queuesByNamespace, namespace)
	} else {
		q.queuesByNamespace[namespace], q.namespaceRoundRobin = ids[1:], append(q.namespaceRoundRobin, namespace)
	}
	return queuedRun{namespace, ids[0]}, true
}
