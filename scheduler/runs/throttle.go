package runs

import (
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// A bulk loop is a loop with very many items. If the items are fast, the loop fills every log
// entry. Each step of an unrelated workflow run would then wait behind about a hundred items. To
// prevent this, bulk loops are throttled while other workflow runs are active. At other times, bulk
// loops go at full speed.
const (
	// bulkItemThreshold is the number of items above which a loop counts as a bulk loop.
	bulkItemThreshold = 1000
	// bulkItemInterval sets the pace of throttled loops. On average, each shard starts one item per
	// interval. The interval is about three times the time that it takes to process an item.
	bulkItemInterval = 150 * time.Microsecond
	// minThrottleDelay is the shortest delay that is worth starting a timer for.
	minThrottleDelay = time.Millisecond
	// bulkThrottleWindow is how long bulk loops stay throttled after any other workflow run has
	// made a transition.
	bulkThrottleWindow = time.Second
)

// advancesBulkLoop reports whether the transition changes a loop with more than bulkItemThreshold
// items.
func (t *transition) advancesBulkLoop() bool {
	return slices.ContainsFunc(t.command.Transition.ChangedSteps, func(s model.RunStep) bool { return s.Loop != nil && s.Loop.Total > bulkItemThreshold })
}

// noteNonBulkTransition records that a run did work outside a bulk loop, which throttles bulk loops
// for a while. It ignores a transition that advances a bulk loop. It also ignores the transitions
// of child runs, because a child run may be an item of a bulk loop.
func (t *leaderTerm) noteNonBulkTransition(x *transition, now job.Time) {
	if x.runBefore.Parent == nil && !x.advancesBulkLoop() {
		t.lastNonBulkTransitionAt.Store(int64(now))
	}
}

// throttleBulk slows down a bulk loop while other workflow runs are active. If the shard is
// starting more than one loop item per bulkItemInterval, throttleBulk delays the loop's next
// transition.
func (t *leaderTerm) throttleBulk(s *runShard, x *transition) {
	if !x.advancesBulkLoop() || t.wallNow().Sub(job.Time(t.lastNonBulkTransitionAt.Load())).Duration().Abs() > bulkThrottleWindow { // Abs, because the wall clock may jump back
		return
	}
	s.mu.Lock()
	delay := max(0, time.Until(s.nextBulkStartAt)) + time.Duration(len(x.command.JobsToSubmit)+len(x.command.RunsToStart))*bulkItemInterval
	s.nextBulkStartAt = time.Now().Add(delay)
	s.mu.Unlock()
	if delay >= minThrottleDelay {
		s.throttleRun(x.runBefore.Namespace, x.runBefore.ID, delay)
	}
}

// throttleRun makes the shard skip a run for d, and then enqueues the run again.
func (s *runShard) throttleRun(namespace string, id job.ID, d time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.throttledRuns[id] = struct{}{}
	time.AfterFunc(d, func() {
		s.mu.Lock()
		delete(s.throttledRuns, id)
		s.mu.Unlock()
		s.enqueue(namespace, id)
	})
}

func (s *runShard) isThrottled(id job.ID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, is := s.throttledRuns[id]
	return is
}
