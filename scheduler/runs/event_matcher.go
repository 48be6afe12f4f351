package runs

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/obs"
)

const (
	// matchStepsPerSlice is the work after which a matcher yields to the others.
	matchStepsPerSlice = 20_000
	// eventEncodeSteps and eventCompareSteps estimate the work per event and per comparison that no budget counts.
	eventEncodeSteps  = 100
	eventCompareSteps = 10
)

// eventMatcher compares events with the waiting steps of one workflow. It has a goroutine only while it
// has work.
type eventMatcher struct {
	workflow       job.Key
	namespace      string
	namespaceGroup *namespaceMatchers

	// These fields are guarded by waitRegistry.mu.
	waits map[job.EventType]map[*eventWait]struct{}
	// newWaits has the waits that join before the next read, so that each receives its events in order.
	newWaits     []*eventWait
	expiredWaits []expiredWait
	// feedPosition is the position up to which waits have been compared with the feed.
	feedPosition   job.EventID
	running, woken bool

	// These fields belong to the matcher's goroutine. furthestFeedPosition is the furthest position so
	// far, and completedReadRounds counts the reads that ended there.
	furthestPosition job.EventID
	rounds           int
	// caughtUp is set once the matcher has been at the end of the feed.
	caughtUp       bool
	budget         triggerBudget
	sliceStepsUsed int // steps since the matcher acquired the slots
	// pendingMessages has the messages for runs that have not been proposed yet.
	pendingMessages []command.Item
}

// expiredWait is a wait whose timeout has passed.
type expiredWait struct {
	wait     *eventWait
	deadline job.Time
}

// runMatchers starts the goroutines of matchers, until ctx ends.
func (t *term) runMatchers(ctx context.Context, _ uint64) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for w := t.waits; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-w.kick:
		}
		w.mu.Lock()
		for _, m := range w.runnableMatchers {
			wg.Go(func() { t.runMatcher(ctx, m) })
		}
		w.runnableMatchers = nil
		w.mu.Unlock()
	}
}

// runMatcher runs a matcher until it has processed the whole feed.
func (t *term) runMatcher(ctx context.Context, m *eventMatcher) {
	w := t.waits
	// due may time out once the matcher has reached horizon.
	var due []expiredWait
	var horizon job.EventID
	for ctx.Err() == nil {
		w.mu.Lock()
		m.woken = false
		m.activateNewWaits()
		barrier := len(due) == 0 && len(m.expiredWaits) > 0
		if barrier {
			due, m.expiredWaits = m.expiredWaits, nil
		}
		from, types := m.feedPosition, slices.Collect(maps.Keys(m.waits))
		w.mu.Unlock()

		if barrier {
			// Once this no-op is applied, all events that were committed before the deadlines are in the feed.
			if _, ok := t.proposeIdempotent(ctx, command.Item{Command: &command.SeenEvents{}}); !ok {
				return
			}
			horizon = t.Machine.Feed().LastEvent()
		}
		at := from
		if len(types) > 0 {
			var err error
			if at, err = t.matchNextEvents(ctx, m, from, types); err != nil {
				if ctx.Err() == nil {
					t.log.ErrorContext(ctx, "reading events for waiting steps failed", obs.Workflow(string(m.workflow)), obs.Err(err))
				}
				ctxutil.Sleep(ctx, triggerRetryDelay)
				continue
			}
		}

		caughtUp := at == from
		m.caughtUp = m.caughtUp || caughtUp
		if !at.Less(m.furthestPosition) {
			m.furthestPosition, m.rounds = at, m.rounds+1
		}
		w.mu.Lock()
		m.feedPosition = at
		if caughtUp || !at.Less(horizon) {
			for _, d := range due {
				d.wait.noMatchThrough = max(d.wait.noMatchThrough, d.deadline)
				t.enqueueInNamespace(d.wait.run.Namespace, d.wait.run.ID)
			}
			due = nil
		}
		if caughtUp && !m.woken && len(m.expiredWaits) == 0 {
			m.running = false
			w.removeIfIdle(m)
			w.mu.Unlock()
			return
		}
		w.mu.Unlock()
	}
}

// activateNewWaits activates the added waits and rewinds to the earliest of them. The caller holds waitRegistry.mu.
func (m *eventMatcher) activateNewWaits() {
	for _, x := range m.newWaits {
		if x.closed {
			continue
		}
		for _, typ := range x.types {
			if m.waits[typ] == nil {
				m.waits[typ] = make(map[*eventWait]struct{})
			}
			m.waits[typ][x] = struct{}{}
		}
		x.joinedRound = m.rounds
		if x.lastEvent.Less(m.feedPosition) {
			m.feedPosition = x.lastEvent
		}
	}
	m.newWaits = nil
}

// matchNextEvents processes the next part of the feed and returns the new position, which equals from
// at the end of the feed.
func (t *term) matchNextEvents(ctx context.Context, m *eventMatcher, from job.EventID, types []job.EventType) (job.EventID, error) {
	t.acquireMatchSlot(m)
	sub := t.Machine.Feed().SubscribeIncludingTrimmed(from, types...)
	events, err := sub.Poll(ctx)
	at := sub.Cursor()
	if feed.IsTrimmed(err) {
		at, err = t.Machine.Feed().FirstEvent(), nil
		t.failWaitsAfterFeedGap(ctx, m, types, at)
	}
	lists := make(map[job.EventType][]*eventWait)
	for i := 0; i < len(events) && err == nil && ctx.Err() == nil; i++ {
		e := &events[i]
		if e.Subject.Namespace != m.namespace {
			continue
		}
		list, ok := lists[e.Type]
		if !ok {
			list = t.waits.waitsFor(m, e.Type)
		}
		lists[e.Type], err = t.matchEvent(ctx, m, e, list)
	}
	t.releaseMatchSlot(ctx, m)
	if ctx.Err() != nil {
		return from, ctx.Err()
	}
	return at, err
}

// waitsFor returns the open waits of a matcher for one event type.
func (w *waitRegistry) waitsFor(m *eventMatcher, typ job.EventType) []*eventWait {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(make([]*eventWait, 0, len(m.waits[typ])), maps.Keys(m.waits[typ]))
}

// matchEvent evaluates the conditions of waits for one event, and returns the waits that remain.
func (t *term) matchEvent(ctx context.Context, m *eventMatcher, e *job.Event, list []*eventWait) ([]*eventWait, error) {
	var text job.JSON
	rest := list[:0]
	m.sliceStepsUsed += len(list) / eventCompareSteps
	for i, x := range list {
		if m.sliceStepsUsed >= matchStepsPerSlice || len(m.pendingMessages) >= maxBatchRuns {
			t.releaseMatchSlot(ctx, m)
			t.acquireMatchSlot(m)
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
		}
		if !x.lastEvent.Less(e.ID) {
			rest = append(rest, x)
			continue
		}
		if text == nil {
			if m.sliceStepsUsed += eventEncodeSteps; t.isItemRunEvent(ctx, e) {
				return append(rest, list[i:]...), nil
			}
			text, _ = json.Marshal(e) //nolint:errchkjson // nothing in an event can fail
		}
		matches, failed, err := t.evaluateCondition(ctx, m, x, e, text)
		if err != nil {
			return nil, err
		}
		x.lastEvent = e.ID
		switch {
		case failed != nil:
			t.resolveWait(m, x, nil, failed)
		case matches:
			t.resolveWait(m, x, text, nil)
		default:
			rest = append(rest, x)
		}
	}
	return rest, nil
}

// failWaitsAfterFeedGap fails the waits that have not processed the events up to first, which have been deleted.
// Inherited waits continue during the first catch-up, because the earlier leader's position is unknown.
func (t *term) failWaitsAfterFeedGap(ctx context.Context, m *eventMatcher, types []job.EventType, first job.EventID) {
	t.log.WarnContext(ctx, "events were trimmed before this leader matched them with waiting steps", obs.Workflow(string(m.workflow)), obs.LogIndex(first.Index))
	for _, typ := range types {
		for _, x := range t.waits.waitsFor(m, typ) {
			processed := !x.lastEvent.Less(first) || x.joinedRound < m.rounds && !m.furthestPosition.Less(first)
			if !processed && (!x.inherited || m.caughtUp) {
				t.resolveWait(m, x, nil, &job.RunError{Kind: "unknown", Message: "the step fell behind the event feed and may have missed its event; " +
					"reduce the number of waiting steps, or raise event_feed_size"})
			}
		}
	}
}

// resolveWait closes a wait and queues its event or error for the run.
func (t *term) resolveWait(m *eventMatcher, x *eventWait, event job.JSON, failed *job.RunError) {
	t.waits.mu.Lock()
	defer t.waits.mu.Unlock()
	if x.closed {
		return
	}
	t.waits.closeWait(x)
	m.pendingMessages = append(m.pendingMessages, command.Item{Namespace: x.run.Namespace, Command: &command.TellRun{
		Run: x.run.ID, Message: job.RunMessage{Kind: job.RunEvent, Step: x.step, StartCount: x.attempt, Payload: event, Error: failed},
	}})
}

// acquireMatchSlot blocks until m may work. Channels serve blocked senders in order, so namespaces take
// turns, as do the workflows within a namespace.
func (t *term) acquireMatchSlot(m *eventMatcher) {
	m.namespaceGroup.slot <- struct{}{}
	t.waits.matchSlot <- struct{}{}
	m.sliceStepsUsed = 0
}

// releaseMatchSlot lets the next matcher work, and then proposes the results of m.
func (t *term) releaseMatchSlot(ctx context.Context, m *eventMatcher) {
	<-t.waits.matchSlot
	<-m.namespaceGroup.slot
	// In parts, so that an event for which many steps wait does not fill the log ahead of other writes.
	for part := range slices.Chunk(m.pendingMessages, maxBatchRuns) {
		t.proposeIdempotent(ctx, part...)
	}
	m.pendingMessages = nil
}
