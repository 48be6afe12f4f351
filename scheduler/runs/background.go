package runs

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/budget"
	"github.com/orrery-io/orrery/internal/chanutil"
	"github.com/orrery-io/orrery/internal/disk"
	"github.com/orrery-io/orrery/internal/model"
)

// Validating one large output against a schema can take hundreds of milliseconds, and can wait for
// other validations. A shard serves the runs of all namespaces, so it must do neither. It passes such
// a run to its background worker, which computes the transition. The shard still commits that
// transition, so the transitions of a run stay in order.

// maxShardValidationCost limits the work that a shard spends on validating the outputs and forms of
// one transition, in budget steps.
const maxShardValidationCost = 20_000

// errNeedsBackground means that a transition must be computed by a background worker.
var errNeedsBackground = errors.New("transition needs more validation than a shard may do")

// computation is the result of computing the next transition of env.run.
type computation struct {
	run        queuedRun
	env        *runEnv // nil if the run could not be read
	transition *transition
	err        error
	bytes      int // set only by a background worker
}

// isCurrent reports whether c, which may be nil, is still valid for the run r.
func (c *computation) isCurrent(r *model.Run) bool {
	return c != nil && c.env != nil && c.env.run.TransitionCount == r.TransitionCount
}

// backgroundWorker holds the runs that one shard has passed to the background.
type backgroundWorker struct {
	queue *runQueue
	// taken signals that the shard has taken a result.
	taken chan struct{}

	mu sync.Mutex
	// skipped has an entry for each run until the shard takes its result. The value is true if the
	// shard has skipped the run in the meantime, and must therefore look at it again.
	skipped map[job.ID]bool
	// results are the computations that the shard has yet to take, and resultBytes is their size.
	results     []*computation
	resultBytes int
}

func newBackgroundWorker() *backgroundWorker {
	return &backgroundWorker{queue: newRunQueue(), taken: make(chan struct{}, 1), skipped: make(map[job.ID]bool)}
}

// add passes a run to the worker.
func (w *backgroundWorker) add(r *model.Run) {
	w.mu.Lock()
	w.skipped[r.ID] = false
	w.mu.Unlock()
	w.queue.enqueue(r.Namespace, r.ID)
}

// skip reports whether the worker has the run, in which case the shard must not compute its
// transition.
func (w *backgroundWorker) skip(id job.ID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, ok := w.skipped[id]
	if ok {
		w.skipped[id] = true
	}
	return ok
}

// put stores a result for the shard.
func (w *backgroundWorker) put(c *computation) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.results, w.resultBytes = append(w.results, c), w.resultBytes+c.bytes
}

// backlog returns the number and the size of the results that the shard has yet to take.
func (w *backgroundWorker) backlog() (n, bytes int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.results), w.resultBytes
}

// take removes the oldest result, and reports whether the shard has skipped its run. It returns nil
// if there is no result, or if the run is already in the current batch.
func (w *backgroundWorker) take(batch []queuedRun) (c *computation, skipped bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.results) == 0 || slices.Contains(batch, w.results[0].run) {
		return nil, false
	}
	c, w.results[0] = w.results[0], nil
	w.results, w.resultBytes, skipped = w.results[1:], w.resultBytes-c.bytes, w.skipped[c.run.id]
	delete(w.skipped, c.run.id)
	chanutil.Notify(w.taken)
	return c, skipped
}

// backgroundLoop computes the transitions that the shard s passes to its worker, until ctx is done.
// It pauses while the shard has more than one batch of results to take.
func (t *leaderTerm) backgroundLoop(ctx context.Context, s *runShard) error {
	for w := s.background; ctx.Err() == nil; {
		wakeup := w.taken
		if _, bytes := w.backlog(); bytes <= maxBatchRunRowBytes {
			if run, ok := w.queue.dequeue(nil); ok {
				w.put(t.computeInBackground(ctx, run))
				chanutil.Notify(s.wakeup)
				continue
			}
			wakeup = w.queue.wakeup
		}
		select {
		case <-ctx.Done():
		case <-wakeup:
		}
	}
	return nil
}

func (t *leaderTerm) computeInBackground(ctx context.Context, run queuedRun) *computation {
	r, err := t.Machine.WorkflowRun(ctx, run.id)
	if err != nil {
		return &computation{run: run} // the shard reads the run again and handles the error
	}
	c := t.compute(ctx, r, t.DiskLevel(), nil)
	if c.bytes = r.Msgsize(); c.transition != nil {
		c.bytes += c.transition.command.Msgsize()
	}
	return c
}

// compute computes the next transition of r. If validation is not nil, it limits the work of
// validation, and the result can be errNeedsBackground.
func (t *leaderTerm) compute(ctx context.Context, r *model.Run, level disk.SpaceLevel, validation *budget.Budget) *computation {
	e := &runEnv{term: t, ctx: ctx, loopCache: t.loopListCache.take(r.ID), run: r, now: t.wallNow(), diskLevel: level, validationBudget: validation}
	x, err := t.computeTransitionThatFits(ctx, r, e)
	if x != nil && !x.runAfter.State.Ended() || errors.Is(err, errNeedsBackground) {
		t.loopListCache.put(r.ID, e.loopCache, t.LoopListCacheBytes)
	}
	return &computation{run: queuedRun{r.Namespace, r.ID}, env: e, transition: x, err: err}
}
