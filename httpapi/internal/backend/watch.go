package backend

import (
	"cmp"
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/sliceutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// EventSubscription is the part of the event feed that watchers and streams use.
type EventSubscription interface {
	Next(ctx context.Context) ([]model.Event, error)
}

// watcherSet wakes the requests that are waiting for a job, batch or workflow run. All watchers
// share one subscription to the event feed, so each event costs only one map lookup. The
// subscription starts when the first Watcher is added.
type watcherSet struct {
	// subscribeToFeed returns a subscription that starts after the latest event.
	subscribeToFeed func() EventSubscription
	log             *slog.Logger

	mu           sync.Mutex
	watchersByID map[job.ID][]*Watcher
	// stopDispatchLoop cancels the dispatchLoop goroutine. It is nil until that goroutine has
	// started. dispatchLoopDone is closed when the goroutine returns.
	stopDispatchLoop context.CancelFunc
	dispatchLoopDone chan struct{}
	closed           bool
}

// Watcher waits for the events of one job, batch or run.
type Watcher struct {
	owningSet *watcherSet
	watchedID job.ID
	// WakeCh receives a value after one or more events. The value carries no details, so the
	// receiver must read the job, batch or workflow run to see what changed.
	WakeCh chan struct{}
	// If terminalOnly is set, the Watcher is woken only when the watched resource finishes or is
	// deleted.
	terminalOnly bool
}

// addWatcher implements Backend.NewWatcher.
func (ws *watcherSet) addWatcher(id job.ID, terminalOnly bool) *Watcher {
	w := &Watcher{owningSet: ws, watchedID: id, WakeCh: make(chan struct{}, 1), terminalOnly: terminalOnly}

	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.watchersByID == nil {
		ws.watchersByID = map[job.ID][]*Watcher{}
	}
	ws.watchersByID[id] = append(ws.watchersByID[id], w)

	if ws.stopDispatchLoop == nil && !ws.closed {
		ctx, stop := context.WithCancel(context.Background())
		ws.stopDispatchLoop = stop
		ws.dispatchLoopDone = make(chan struct{})
		go ws.dispatchLoop(ctx, ws.subscribeToFeed())
	}
	return w
}

// Close unregisters the Watcher.
func (w *Watcher) Close() {
	ws := w.owningSet
	ws.mu.Lock()
	defer ws.mu.Unlock()
	remaining := sliceutil.Remove(ws.watchersByID[w.watchedID], w)
	if len(remaining) == 0 {
		delete(ws.watchersByID, w.watchedID)
		return
	}
	ws.watchersByID[w.watchedID] = remaining
}

// dispatchLoop notifies watchers of events until ctx is done.
func (ws *watcherSet) dispatchLoop(ctx context.Context, sub EventSubscription) {
	defer close(ws.dispatchLoopDone)
	for {
		events, err := sub.Next(ctx)
		if ctx.Err() != nil {
			return
		}
		if err != nil {
			// Subscribe again, starting after the latest event. Events may have been missed, so
			// wake every watcher to make it reread the resource that it is watching.
			ws.log.WarnContext(ctx, "event subscription for waiting requests failed; resubscribing", obs.Err(err))
			sub = ws.subscribeToFeed()
			ws.wakeAll()
			if !ctxutil.Sleep(ctx, 100*time.Millisecond) {
				return
			}
			continue
		}
		ws.notifyWatchers(events)
	}
}

var terminalEvents = []job.EventType{job.JobDeleted, job.BatchEnded, job.BatchDeleted, job.RunEnded, job.RunDeleted}

func (ws *watcherSet) notifyWatchers(events []model.Event) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if len(ws.watchersByID) == 0 {
		return
	}

	for i := range events {
		e := &events[i]
		watchers := ws.watchersByID[cmp.Or(e.Job, e.Subject.ID)]
		if len(watchers) == 0 {
			continue
		}
		isTerminal := e.EndsJob() || slices.Contains(terminalEvents, e.Type)
		for _, w := range watchers {
			if isTerminal || !w.terminalOnly {
				chanutil.Notify(w.WakeCh)
			}
		}
	}
}

func (ws *watcherSet) wakeAll() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	for _, watchers := range ws.watchersByID {
		for _, w := range watchers {
			chanutil.Notify(w.WakeCh)
		}
	}
}

// close stops dispatchLoop and waits for it to return.
func (ws *watcherSet) close() {
	ws.mu.Lock()
	ws.closed = true
	stop, done := ws.stopDispatchLoop, ws.dispatchLoopDone
	ws.mu.Unlock()
	if stop != nil {
		stop()
		<-done
	}
}

// AwaitRow waits until isDone returns true for the row with the given ID, and returns that row. A
// row is a job, a batch or a workflow run. AwaitRow returns the row early, in its current state, in
// these cases:
//   - The timeout expires.
//   - The API closes, or the node becomes stale.
//   - The node has no capacity for another waiting request, but this request has already
//     committed a command.
//
// AwaitRow rereads the row after each event for that ID. If terminalOnly is set, it ignores events
// until the row finishes or is deleted.
func AwaitRow[T any](
	b *Backend, x *rest.Exchange, id job.ID, timeout time.Duration, terminalOnly bool,
	read func(context.Context, job.ID) (*T, error), isDone func(*T) bool,
) (*T, error) {
	ctx := x.Context()
	watch := b.watchers.addWatcher(id, terminalOnly)
	defer watch.Close()

	waitCtx, stop, err := b.FollowChanges(x)
	if err != nil && x.Committed {
		return read(ctx, id)
	}
	if err != nil {
		return nil, err
	}
	defer stop()

	timer := time.NewTimer(timeout)
	defer timer.Stop()
	isLastRead := false
	for {
		// Read the row in each iteration instead of keeping it during the wait. Rows can be large,
		// and many requests can be waiting at the same time.
		row, err := read(ctx, id)
		if err == nil {
			err = x.CheckNotRevoked()
		}
		if err != nil {
			return nil, err
		}
		if isLastRead || isDone(row) {
			return row, nil
		}

		select {
		case <-watch.WakeCh:
		case <-timer.C:
			isLastRead = true
		case <-waitCtx.Done():
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			isLastRead = true
		}
	}
}

// NewWatcher returns a Watcher that is woken by every later event of a job, batch or workflow run.
//
// To avoid missing a change, call NewWatcher first and read the resource afterward. Close the
// Watcher when you are done.
func (b *Backend) NewWatcher(id job.ID) *Watcher {
	const terminalOnly = false
	return b.watchers.addWatcher(id, terminalOnly)
}

// WatchedIDCount returns the number of jobs, batches and workflow runs that have a watcher.
func (b *Backend) WatchedIDCount() int {
	b.watchers.mu.Lock()
	defer b.watchers.mu.Unlock()
	return len(b.watchers.watchersByID)
}
