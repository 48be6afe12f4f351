package runs

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/disk"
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

// runShard holds the queue for a subset of the runs. One goroutine computes the transitions of
// those runs. The queue's mutex also guards the shard's sets of runs.
type runShard struct {
	*runQueue
	background *backgroundWorker
	// tookResult is set if the last run came from the background worker. Only the shard's goroutine
	// uses it.
	tookResult bool
	// runsNeedingActionSync holds the runs whose last transition bypassed the shard, because
	// Service.PrepareEntry added it directly to the log. After a normal transition, the shard registers
	// the run's actions, event waits and wake-up time. For these runs, the shard still has to do
	// so. The set also holds runs that have more steps to queue; see leaderAction.hasOverflow.
	runsNeedingActionSync map[job.ID]struct{}
	// splittingRuns holds the runs whose transition is being committed by one of splitWorkers. The
	// shard skips them until then. See commitInBackground.
	splittingRuns map[job.ID]struct{}
	splitWorkers  sync.WaitGroup

	// parkedRunsByDiskLevel holds the workflow runs that are waiting for disk space. The array is
	// indexed by the disk level at which each run began to wait.
	parkedRunsByDiskLevel [disk.Full + 1]map[queuedRun]struct{}
	// panicCounts counts the consecutive panics of each run. Only the shard's goroutine uses it.
	panicCounts map[job.ID]int
}

func newShard() *runShard {
	return &runShard{
		runQueue: newRunQueue(), background: newBackgroundWorker(), runsNeedingActionSync: make(map[job.ID]struct{}),
		panicCounts:   make(map[job.ID]int),
		splittingRuns: make(map[job.ID]struct{}),
	}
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

// requestActionSync asks a run's shard to register the run's actions, event waits and wake-up time.
func (t *leaderTerm) requestActionSync(namespace string, id job.ID) {
	s := t.shards[uint64(id)%numShards] //nolint:gosec // ids are positive
	s.mu.Lock()
	s.runsNeedingActionSync[id] = struct{}{}
	s.mu.Unlock()
	t.enqueueRunInNamespace(namespace, id)
}

// takeActionSync removes a run from runsNeedingActionSync, and reports whether the run was in that
// set.
func (s *runShard) takeActionSync(id job.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, is := s.runsNeedingActionSync[id]
	delete(s.runsNeedingActionSync, id)
	return is
}

// waitForWork blocks until a run is queued or a background result is ready. It returns false when ctx has ended.
func (s *runShard) waitForWork(ctx context.Context) bool {
	for ctx.Err() == nil {
		s.mu.Lock()
		queued := len(s.namespaceRoundRobin) > 0
		s.mu.Unlock()
		if results, _ := s.background.backlog(); queued || results > 0 {
			return true
		}
		select {
		case <-ctx.Done():
		case <-s.wakeup:
		}
	}
	return false
}

// next is like dequeue, but alternates between the queue and the results of the background worker.
// The computation is nil for a run from the queue.
func (s *runShard) next(taken []queuedRun) (queuedRun, *computation, bool) {
	if results, _ := s.background.backlog(); s.tookResult || results == 0 {
		if r, ok := s.dequeue(taken); ok {
			s.tookResult = false
			return r, nil, true
		}
	}
	c, skipped := s.background.take(taken)
	if c == nil {
		return queuedRun{}, nil, false
	}
	if s.tookResult = true; skipped {
		s.enqueue(c.run.namespace, c.run.id)
	}
	return c.run, c, true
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
