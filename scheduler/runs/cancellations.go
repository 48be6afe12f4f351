package runs

import (
	"context"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
)

// pendingCancellations gives cancellation priority over starting new work. A cancellation travels
// down a tree of runs one level per transition. Meanwhile, thousands of queued descendants could
// each start a thousand iterations and delay it for minutes. Shards therefore skip a run while one
// of its ancestors has an unprocessed cancellation.
//
// The skipped runs are only delayed, so "finally" steps and compensations still execute. The zero
// value is ready for use.
type pendingCancellations struct {
	mu sync.Mutex
	// heldRuns has a key for each run with an unprocessed cancellation. The value maps the IDs of
	// the skipped descendants to their namespaces.
	heldRuns map[job.ID]map[job.ID]string
}

// add records that a run has received a cancellation. The run must be enqueued afterward, so that
// its shard removes the record.
func (p *pendingCancellations) add(id job.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.heldRuns == nil {
		p.heldRuns = make(map[job.ID]map[job.ID]string)
	}
	if p.heldRuns[id] == nil {
		p.heldRuns[id] = make(map[job.ID]string)
	}
}

// remove deletes the record of a run's cancellation, and returns the descendants that it held.
func (p *pendingCancellations) remove(id job.ID) map[job.ID]string {
	p.mu.Lock()
	defer p.mu.Unlock()
	held := p.heldRuns[id]
	delete(p.heldRuns, id)
	return held
}

func (p *pendingCancellations) isEmpty() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.heldRuns) == 0
}

// hold makes r wait for an ancestor's cancellation. It returns false if there is none.
func (p *pendingCancellations) hold(r *model.Run, ancestor job.ID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	held := p.heldRuns[ancestor]
	if held != nil {
		held[r.ID] = r.Namespace
	}
	return held != nil
}

// trackCancellation records whether r has an unprocessed cancellation, and returns true if so.
func (t *leaderTerm) trackCancellation(r *model.Run) bool {
	if !r.State.Ended() && r.HasMessage(model.RunCancel) {
		t.cancellations.add(r.ID)
		return true
	}
	t.releaseDescendants(r.ID)
	return false
}

// releaseDescendants enqueues the runs that were waiting for a run to process its cancellation.
func (t *leaderTerm) releaseDescendants(ancestor job.ID) {
	for id, namespace := range t.cancellations.remove(ancestor) {
		t.enqueueRunInNamespace(namespace, id)
	}
}

// holdForCancellation reports whether r must wait until an ancestor has processed a cancellation.
// If so, r is enqueued again at that time. A run that has received its own cancellation never waits.
func (t *leaderTerm) holdForCancellation(ctx context.Context, r *model.Run) bool {
	if t.trackCancellation(r) || r.Parent == nil || t.cancellations.isEmpty() {
		return false
	}
	for l := t.lineageOf(ctx, r.Parent.Run); l != nil; l = t.lineageOf(ctx, l.parent) {
		if t.cancellations.hold(r, l.id) {
			return true
		}
	}
	return false
}
