package runs

import (
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
)

// maxRunsPerBatch is the maximum number of workflow runs in one proposal.
const maxRunsPerBatch = 500

// maxBatchComputeTime limits how long a shard spends computing one batch of transitions before it
// proposes the batch. Without this limit, a cheap transition could wait for hundreds of costly
// transitions in the same batch.
const maxBatchComputeTime = 20 * time.Millisecond

// runQueue is a FIFO queue that holds each run at most once. It is safe for concurrent use.
type runQueue struct {
	mu        sync.Mutex
	ids       []job.ID
	queuedIDs map[job.ID]struct{}
	wakeup    chan struct{}
}

func newRunQueue() *runQueue {
	return &runQueue{queuedIDs: make(map[job.ID]struct{}), wakeup: make(chan struct{}, 1)}
}

// enqueue queues a run for a transition, unless the run is already queued.
func (q *runQueue) enqueue(id job.ID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if _, queued := q.queuedIDs[id]; !queued {
		q.queuedIDs[id] = struct{}{}
		q.ids = append(q.ids, id)
		chanutil.Notify(q.wakeup)
	}
}

// dequeue removes and returns the oldest run. It returns false if the queue is empty, or if that run was already
// taken for the current batch, which can hold only one transition per run.
func (q *runQueue) dequeue(taken []job.ID) (id job.ID, ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.ids) == 0 || slices.Contains(taken, q.ids[0]) {
		return 0, false
	}
	id = q.ids[0]
	q.ids = q.ids[1:]
	delete(q.queuedIDs, id)
	return id, true
}
