package runs

import (
	"container/heap"
	"context"
	"math"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

const (
	// wakeupLookahead is how far into the future the leader looks when it loads wake-up times. A
	// workflow run whose wake-up time is further away uses no memory until a later load reaches
	// that time.
	wakeupLookahead = job.Minute
	// wakeupLoadInterval is how often upcoming wake-up times are loaded from the database.
	wakeupLoadInterval = 20 * time.Second
	// wakeupPageSize is the number of runs read per query.
	wakeupPageSize = 1000
	// runRetryDelay is the delay before a run is processed again after an error.
	runRetryDelay = 5 * time.Second
)

// wakeupQueue holds the runs that are due to wake up within wakeupLookahead.
type wakeupQueue struct {
	mu            sync.Mutex
	heap          wakeupHeap
	loadedThrough job.Time // wake-ups before this time go in the heap; later ones can be loaded from the database later
	headChanged   chan struct{}
}

func newWakeupQueue() *wakeupQueue { return &wakeupQueue{headChanged: make(chan struct{}, 1)} }

// wakeupHeap is a min-heap ordered by wake-up time.
type wakeupHeap []query.DueRun

func (w wakeupHeap) Len() int           { return len(w) }
func (w wakeupHeap) Less(i, j int) bool { return w[i].WakeAt < w[j].WakeAt }
func (w wakeupHeap) Swap(i, j int)      { w[i], w[j] = w[j], w[i] }

// Push and Pop implement heap.Interface.
func (w *wakeupHeap) Push(x any) { *w = append(*w, x.(query.DueRun)) }

func (w *wakeupHeap) Pop() any {
	last := (*w)[len(*w)-1]
	*w = (*w)[:len(*w)-1]
	return last
}

// schedule adds a wake-up to the heap if the wake-up is due soon. It ignores a more distant
// wake-up, which loadWakeups will read from the database later.
//
// A wake-up is due soon if it is before q.loadedThrough or within wakeupLookahead of the current
// time. The second condition matters if the clock has jumped forward since the last load.
func (q *wakeupQueue) schedule(when, now job.Time, id job.ID) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if when < max(q.loadedThrough, now.Add(wakeupLookahead)) {
		heap.Push(&q.heap, query.DueRun{ID: id, WakeAt: when})
		if q.heap[0].ID == id {
			chanutil.Notify(q.headChanged)
		}
	}
}

// popDue removes and returns a run that is due. If none is due, it returns zero and how long to
// wait.
func (q *wakeupQueue) popDue(now job.Time) (due query.DueRun, wait time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.heap) == 0 {
		return due, time.Hour
	}
	if left := q.heap[0].WakeAt.Sub(now); left > 0 {
		return due, min(left.Duration(), time.Second) // wait at most a second, in case the wall clock jumps
	}
	return heap.Pop(&q.heap).(query.DueRun), 0
}

// wakeupLoop enqueues each run when its wake-up time arrives.
func (t *leaderTerm) wakeupLoop(ctx context.Context, _ uint64) error {
	for ctx.Err() == nil {
		due, wait := t.wakeups.popDue(t.wallNow())
		if due.ID != 0 {
			t.enqueue(due.ID)
			continue
		}

		select {
		case <-ctx.Done():
		case <-t.wakeups.headChanged:
		case <-time.After(wait):
		}
	}
	return nil
}

// loadWakeupsLoop periodically loads the runs that are due to wake up soon. Its first pass also
// enqueues the runs that have unprocessed messages from before this term.
func (t *leaderTerm) loadWakeupsLoop(ctx context.Context, _ uint64) error {
	after := query.DueRun{}
	for {
		horizon := t.wallNow() + job.Time(wakeupLookahead)
		wait := wakeupLoadInterval
		if err := t.loadWakeups(ctx, &after, horizon); err != nil && ctx.Err() == nil {
			t.log.ErrorContext(ctx, "failed to load the wake-up times of runs", obs.Err(err))
			wait = time.Second
		}
		if !ctxutil.Sleep(ctx, wait) {
			return nil
		}
	}
}

// loadWakeups schedules the wake-ups in the database that lie between the cursor and the horizon, including
// overdue ones. It advances the cursor while it reads, and resets it after the last page.
func (t *leaderTerm) loadWakeups(ctx context.Context, after *query.DueRun, horizon job.Time) error {
	t.wakeups.mu.Lock()
	t.wakeups.loadedThrough = horizon // from here on, watchRun schedules each new wake-up that is due before the horizon
	t.wakeups.mu.Unlock()

	if err := t.Machine.Flush(ctx); err != nil {
		return err
	}

	for {
		page, err := t.Machine.Query().DueRuns(ctx, horizon, *after, wakeupPageSize)
		if err != nil {
			return err
		}

		now := t.wallNow()
		for _, due := range page {
			t.wakeups.schedule(due.WakeAt, now, due.ID)
			*after = due
		}

		if len(page) < wakeupPageSize {
			// Reset the cursor, so that the next pass also reads wake-up times that are in the
			// past.
			//
			// This recovers wake-ups that a clock change would otherwise lose. Suppose that a due
			// run is enqueued, and the clock is then set back. The shard sees that the run is not
			// due and does nothing, so the next pass must find the run again. Runs that did advance
			// have a new wake-up time and are not read twice.
			*after = query.DueRun{WakeAt: model.WakeImmediately, ID: math.MaxInt64}
			return nil
		}
	}
}
