package runs

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/disk"
)

// maxBatchRuns bounds how many runs are looked at for one proposal.
const maxBatchRuns = 500

// maxBatchTime is how long a shard computes transitions before it proposes them, so that a cheap
// transition does not wait for hundreds of costly ones.
const maxBatchTime = 20 * time.Millisecond

// queuedRun is a run in the queue of a shard.
type queuedRun struct {
	namespace string
	id        job.ID
}

// shard is a part of the runs, which one goroutine looks at.
type shard struct {
	mu        sync.Mutex
	queuedIDs map[job.ID]struct{}
	// queues holds the queued runs, oldest first. namespaceRoundRobin holds its keys in the order in
	// which they are served.
	queues     map[string][]job.ID
	namespaces []string
	kick       chan struct{}
	// needsActionSync are runs that had a turn elsewhere, and wait for something that the leader has to know.
	needsActionSync map[job.ID]struct{}
	// throttled are runs that make way for others (throttle.go).
	throttled map[job.ID]struct{}

	// parkedForDisk holds the runs that wait for disk space, by the level at which they were parked.
	parkedForDisk [disk.Full + 1]map[job.ID]struct{}
	// panicCounts counts the consecutive panics of each run; the goroutine's.
	panicCounts map[job.ID]int
	// nextBulkStartAt is when the items that were begun would all have been at bulkItemInterval; the goroutine's.
	nextBulkStartAt time.Time
}

func newShard() *shard {
	return &shard{
		queuedIDs: make(map[job.ID]struct{}), kick: make(chan struct{}, 1), needsActionSync: make(map[job.ID]struct{}),
		queues: make(map[string][]job.ID), throttled: make(map[job.ID]struct{}), panicCounts: make(map[job.ID]int),
	}
}

// add queues a run for a transition, unless it is already queued. Runs whose namespace is
// unknown share the queue of the empty namespace.
func (s *shard) add(namespace string, id job.ID) {
	s.mu.Lock()
	_, queued := s.queuedIDs[id]
	if !queued {
		s.queuedIDs[id] = struct{}{}
		if len(s.queues[namespace]) == 0 {
			s.namespaces = append(s.namespaces, namespace)
		}
		s.queues[namespace] = append(s.queues[namespace], id)
	}
	s.mu.Unlock()
	if !queued {
		select {
		case s.kick <- struct{}{}:
		default:
		}
	}
}

// requestActionSync has a run looked at for what it waits for.
func (t *term) requestActionSync(namespace string, id job.ID) {
	s := t.shards[uint64(id)%numShards] //nolint:gosec // ids are positive
	s.mu.Lock()
	s.needsActionSync[id] = struct{}{}
	s.mu.Unlock()
	s.add(namespace, id)
}

// takeActionSync reports whether a run is to be looked at for what it waits for, once.
func (s *shard) takeActionSync(id job.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, is := s.needsActionSync[id]
	delete(s.needsActionSync, id)
	return is
}

// waitForWork blocks until a run is queued. It returns false when ctx has ended.
func (s *shard) waitForWork(ctx context.Context) bool {
	for ctx.Err() == nil {
		s.mu.Lock()
		queued := len(s.namespaces) > 0
		s.mu.Unlock()
		if queued {
			return true
		}
		select {
		case <-ctx.Done():
		case <-s.kick:
		}
	}
	return false
}

// next removes the oldest run of the next namespace from the queue. It returns false if the queue is
// empty, or if that run is in taken, because a batch can have only one transition per run.
func (s *shard) next(taken []queuedRun) (queuedRun, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.namespaces) == 0 {
		return queuedRun{}, false
	}
	namespace := s.namespaces[0]
	ids := s.queues[namespace]
	if slices.ContainsFunc(taken, func(r queuedRun) bool { return r.id == ids[0] }) {
		return queuedRun{}, false
	}
	delete(s.queuedIDs, ids[0])
	if s.namespaces = s.namespaces[1:]; len(ids) == 1 {
		delete(s.queues, namespace)
	} else {
		s.queues[namespace], s.namespaces = ids[1:], append(s.namespaces, namespace)
	}
	return queuedRun{namespace, ids[0]}, true
}
