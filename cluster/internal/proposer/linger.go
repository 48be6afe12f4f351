package proposer

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/fsm/command"
)

const (
	// maxLinger is how long job results wait for other commands to share their commit.
	maxLinger = 4 * time.Millisecond
	// minCollisions is the number of collisions after which results linger. In a collision, a commit
	// that holds only results delays another command.
	minCollisions = 16
)

// resultLinger decides whether job results wait for the next commit instead of getting their own.
//
// When a client submits jobs in a loop, the commit of each result delays the next submission. Sharing
// one commit halves the syncs. On the other hand, a client that waits for each result sends nothing
// to share a commit with. Results therefore linger only after repeated collisions, and stop
// lingering as soon as a wait times out.
//
// A resultLinger is guarded by the mutex of its queue.
type resultLinger struct {
	collisions      int
	resultsInFlight bool // the latest batch holds only results
}

// hasResult reports whether items finish an attempt.
func hasResult(items []command.Item) bool {
	return slices.ContainsFunc(items, func(item command.Item) bool {
		_, ok := item.Command.(*command.FinishAttempt)
		return ok
	})
}

func onlyResults(calls []*call) bool {
	return !slices.ContainsFunc(calls, func(c *call) bool { return !c.hasResult })
}

func (l *resultLinger) batchStarted(batch []*call) { l.resultsInFlight = onlyResults(batch) }

func (l *resultLinger) batchDone(queued []*call) {
	if l.resultsInFlight && !onlyResults(queued) {
		l.collisions++
	}
}

// shouldLinger reports whether the queued calls should wait for others.
func (q *callQueue) shouldLinger() bool {
	small := q.queued.items > 0 && q.queued.items < q.minItemsToPipeline
	return small && q.linger.collisions >= minCollisions && onlyResults(q.calls)
}

// lingerForOtherCalls waits for up to maxLinger while shouldLinger is true. q.mu must be held.
func (q *callQueue) lingerForOtherCalls() {
	if !q.shouldLinger() {
		return
	}

	timer := time.AfterFunc(maxLinger, func() {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.linger.collisions = 0
		q.workAvailable.Broadcast()
	})
	defer timer.Stop()
	for q.shouldLinger() {
		q.workAvailable.Wait()
	}
}
