package runs

import (
	"context"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// pendingStops gives cancellations and pauses priority over starting new work. This file calls both
// "stop requests". A stop request travels down a tree of runs one level per transition. Meanwhile,
// thousands of queued descendants could each start a thousand iterations and delay it for minutes.
// Shards therefore skip a run while one of its ancestors has an unprocessed stop request.
//
// The skipped runs are only delayed, so "finally" steps and compensations still execute. The zero
// value is ready for use.
type pendingStops struct {
	mu sync.Mutex
	// parkedRuns has a key for each run with an unprocessed stop request. The value is the set of
	// the skipped descendants.
	parkedRuns map[job.ID]map[job.ID]bool
}

// add records that a run has received a stop request. The run must be enqueued afterward, so that
// its shard removes the record.
func (p *pendingStops) add(id job.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.parkedRuns == nil {
		p.parkedRuns = make(map[job.ID]map[job.ID]bool)
	}
	if p.parkedRuns[id] == nil {
		p.parkedRuns[id] = make(map[job.ID]bool)
	}
}

// remove deletes the record of a run's stop request, and returns the descendants that it parked.
func (p *pendingStops) remove(id job.ID) map[job.ID]bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	parked := p.parkedRuns[id]
	delete(p.parkedRuns, id)
	return parked
}

func (p *pendingStops) isEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.parkedRuns) == 0
}

// waitForAncestor makes r wait for an ancestor's stop request. It returns false if there is none.
func (p *pendingStops) waitForAncestor(r *model.Run, ancestor job.ID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	parked := p.parkedRuns[ancestor]
	if parked != nil {
		parked[r.ID] = true
	}
	return parked != nil
}

// isStopRequest reports whether a message of the given kind parks the recipient's descendants.
func isStopRequest(kind model.RunMessageKind) bool {
	return kind == model.RunCancel || kind == model.RunPause
}

func hasStopRequest(r *model.Run) bool {
	return r.CancelInInbox || r.HasMessage(model.RunPause)
}

// handOverStopRequest releases the descendants of a run whose transition x has consumed a stop
// request. It first records the requests that x forwarded, because followFeed may not have done so
// yet. The released runs then wait for the next level.
func (t *leaderTerm) handOverStopRequest(x *transition) {
	for i := range x.command.MessagesToRuns {
		if m := &x.command.MessagesToRuns[i]; isStopRequest(m.Message.Kind) {
			t.stops.add(m.Run)
			t.enqueue(m.Run)
		}
	}
	t.trackStopRequest(x.runAfter)
}

// trackStopRequest records whether r has an unprocessed stop request, and returns true if so.
func (t *leaderTerm) trackStopRequest(r *model.Run) bool {
	if !r.State.Ended() && hasStopRequest(r) {
		t.stops.add(r.ID)
		return true
	}
	t.releaseDescendants(r.ID)
	return false
}

// releaseDescendants enqueues the runs that were waiting for a run to process its stop request.
func (t *leaderTerm) releaseDescendants(ancestor job.ID) {
	for id := range t.stops.remove(ancestor) {
		t.enqueue(id)
	}
}

// parkForStopRequest reports whether r must wait until an ancestor has processed a stop request. If
// so, r is enqueued again at that time. A run that has received its own stop request never waits.
func (t *leaderTerm) parkForStopRequest(ctx context.Context, r *model.Run) (bool, error) {
	if t.trackStopRequest(r) || t.stops.isEmpty() {
		return false, nil
	}
	for inner := r; inner != nil && inner.Parent != nil; {
		if t.stops.waitForAncestor(r, inner.Parent.Run) {
			return true, nil
		}
		parent, err := t.findRun(ctx, inner.Parent.Run)
		if err != nil {
			return false, err
		}
		inner = parent
	}
	return false, nil
}
