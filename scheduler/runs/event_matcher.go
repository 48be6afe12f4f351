package runs

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
	"github.com/orrery-io/orrery/scheduler/leader"
)

const (
	// matchCostPerSlice is the work, in budget steps, after which a matcher yields to other
	// matchers.
	matchCostPerSlice = 20_000
	// eventEncodeCost is the estimated cost of encoding one event, and eventCompareCost is the
	// estimated cost of one comparison. The matcher charges these costs separately, because they
	// are not part of evaluating an expression.
	eventEncodeCost  = 100
	eventCompareCost = 10
)

type matcherState uint8

const (
	matcherIdle    matcherState = iota // it has no goroutine
	matcherWoken                       // its goroutine must start another round
	matcherReading                     // nothing has woken it since the current round started
)

// eventMatcher compares events with the waiting steps of one workflow. Its goroutine exists only
// while there is work to do.
type eventMatcher struct {
	workflow  model.Key
	namespace string

	// These fields are guarded by eventWaitRegistry.mu.
	waitsByEventType map[job.EventType]map[*eventWait]struct{}
	// newWaits holds the waits that were added but are not being matched yet. The matcher activates
	// them between reads of the feed, never during a read, so that each wait sees its events in
	// order.
	newWaits     []*eventWait
	expiredWaits []expiredWait
	// feedPosition is the position in the event feed up to which the matcher has compared events
	// with its waits.
	feedPosition job.EventID
	state        matcherState

	// These fields are owned by the matcher's goroutine.
	//
	// furthestFeedPosition is the furthest position that the matcher has read. It can be ahead of
	// feedPosition, because the matcher rewinds when new waits are activated. completedReadRounds
	// counts the feed reads that reached or passed furthestFeedPosition.
	furthestFeedPosition job.EventID
	completedReadRounds  int
	// hasReachedFeedEnd is set when the matcher first catches up with the end of the feed.
	hasReachedFeedEnd bool
	sliceCostUsed     int // budget steps used since acquireMatchSlot
	// pendingMessages holds run messages that have not been proposed yet.
	pendingMessages     []command.Item
	pendingPayloadBytes int // total size of the events in pendingMessages
}

// expiredWait is a wait and the deadline of an expired timer of its run.
type expiredWait struct {
	wait     *eventWait
	deadline job.Time
}

// runMatchers starts a goroutine for each runnable matcher, until ctx is done.
func (t *leaderTerm) runMatchers(ctx context.Context, _ uint64) error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for w := t.eventWaits; await(ctx, w.runnableWakeup); {
		w.mu.Lock()
		for _, m := range w.runnableMatchers {
			wg.Go(func() { t.runMatcher(ctx, m) })
		}
		w.runnableMatchers = nil
		w.mu.Unlock()
	}
	return nil
}

// runMatcher runs a matcher until it has processed the whole feed.
func (t *leaderTerm) runMatcher(ctx context.Context, m *eventMatcher) {
	w := t.eventWaits
	// The "due" slice holds the waits whose deadline has passed. They cannot time out yet, because
	// the matcher may not have read every event that was committed before the deadline. The feed
	// position "horizon" is past all of those events. The waits may time out once the matcher
	// reaches it.
	var due []expiredWait
	var horizon job.EventID
	for ctx.Err() == nil {
		w.mu.Lock()
		m.state = matcherReading
		m.activateNewWaits()
		barrier := len(due) == 0 && len(m.expiredWaits) > 0
		if barrier {
			due = m.expiredWaits
			m.expiredWaits = nil
		}
		from, types := m.feedPosition, slices.Collect(maps.Keys(m.waitsByEventType))
		w.mu.Unlock()

		if barrier {
			// Some waits have reached their deadlines, but a matching event may be committed and
			// not yet in this node's feed. Propose a no-op command as a barrier. Once it is
			// applied, the feed contains every event that was committed before those deadlines.
			if _, ok := t.proposeIdempotent(ctx, command.Item{Command: &command.AdvanceTriggerCursor{}}); !ok {
				return
			}
			horizon = t.Machine.Feed().LastEvent()
		}
		at := from
		if len(types) > 0 {
			var err error
			at, err = t.matchNextEvents(ctx, m, from, types)
			if err != nil {
				if ctx.Err() == nil {
					t.log.ErrorContext(ctx, "reading events for waiting steps failed", obs.Workflow(string(m.workflow)), obs.Err(err))
				}
				ctxutil.Sleep(ctx, triggerRetryDelay)
				continue
			}
		}

		caughtUp := at == from
		m.hasReachedFeedEnd = m.hasReachedFeedEnd || caughtUp
		if !at.Less(m.furthestFeedPosition) {
			m.furthestFeedPosition = at
			m.completedReadRounds++
		}
		w.mu.Lock()
		m.feedPosition = at
		if caughtUp || !at.Less(horizon) {
			for _, wait := range due {
				if !wait.wait.closed {
					wait.wait.noMatchThroughTime = max(wait.wait.noMatchThroughTime, wait.deadline)
				}
				t.enqueue(wait.wait.run.ID)
			}
			due = nil
		}
		if caughtUp && m.state == matcherReading && len(m.expiredWaits) == 0 {
			m.state = matcherIdle
			w.removeMatcherIfIdle(m)
			w.mu.Unlock()
			return
		}
		w.mu.Unlock()
	}
}

// activateNewWaits activates the waits in m.newWaits. If the matcher has already read past the
// point in the feed where a wait begins, m.feedPosition is rewound so that the wait misses no
// events. The caller holds eventWaitRegistry.mu.
func (m *eventMatcher) activateNewWaits() {
	for _, w := range m.newWaits {
		if w.closed {
			continue
		}
		for _, typ := range w.eventTypes {
			if m.waitsByEventType[typ] == nil {
				m.waitsByEventType[typ] = make(map[*eventWait]struct{})
			}
			m.waitsByEventType[typ][w] = struct{}{}
		}
		w.joinedAtReadRound = m.completedReadRounds
		if w.lastComparedEvent.Less(m.feedPosition) {
			m.feedPosition = w.lastComparedEvent
		}
	}
	m.newWaits = nil
}

// matchNextEvents matches the next events in the feed and returns the new feed position. If there
// are no more events, it returns the position that it was given.
func (t *leaderTerm) matchNextEvents(ctx context.Context, m *eventMatcher, from job.EventID, types []job.EventType) (job.EventID, error) {
	t.acquireMatchSlot(m)
	sub := t.Machine.Feed().SubscribeIncludingTrimmed(from, types...)
	events, err := sub.Poll(ctx)
	at := sub.Cursor()
	if feed.IsTrimmed(err) {
		at, err = t.Machine.Feed().OldestCursor(), nil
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
			list = t.eventWaits.waitsForEventType(m, e.Type)
		}
		lists[e.Type], err = t.matchEvent(ctx, m, e, list)
	}
	t.releaseMatchSlotAndPropose(ctx, m)
	if ctx.Err() != nil {
		return from, ctx.Err()
	}
	return at, err
}

// waitsForEventType returns the open waits of a matcher for one event type.
func (w *eventWaitRegistry) waitsForEventType(m *eventMatcher, typ job.EventType) []*eventWait {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.AppendSeq(make([]*eventWait, 0, len(m.waitsByEventType[typ])), maps.Keys(m.waitsByEventType[typ]))
}

// matchEvent checks one event against the condition of each wait in the list. It returns the waits
// that remain unresolved.
func (t *leaderTerm) matchEvent(ctx context.Context, m *eventMatcher, e *model.Event, list []*eventWait) ([]*eventWait, error) {
	var text job.JSON
	var runIsLost *job.RunError // fails the matching waits, because the event may be about a loop item
	rest := list[:0]
	m.sliceCostUsed += len(list) / eventCompareCost
	for i, w := range list {
		if m.sliceCostUsed >= matchCostPerSlice || len(m.pendingMessages) >= maxRunsPerBatch || m.pendingPayloadBytes >= maxBatchBytes {
			t.releaseMatchSlotAndPropose(ctx, m)
			t.acquireMatchSlot(m)
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
		}
		if !w.lastComparedEvent.Less(e.ID) {
			rest = append(rest, w)
			continue
		}
		if text == nil {
			m.sliceCostUsed += eventEncodeCost
			isItem, err := t.isItemRunEvent(ctx, e)
			if leader.IsReadError(err) {
				return nil, err
			}
			if err != nil {
				runIsLost = &job.RunError{Kind: "unknown", Message: "cannot read the run that caused event " + e.ID.String() + ": " + err.Error()}
			}
			if isItem {
				return append(rest, list[i:]...), nil
			}
			text, _ = json.Marshal(e) // an event can always be encoded
		}
		matches, failed, err := t.evaluateCondition(ctx, m, w, text)
		if err != nil {
			return nil, err
		}
		w.lastComparedEvent = e.ID
		if matches && failed == nil {
			failed = cmp.Or(t.checkEventDelivery(w.run), runIsLost)
		}
		switch {
		case failed != nil:
			t.resolveWait(m, w, nil, nil, failed)
		case matches:
			t.resolveWait(m, w, e, text, nil)
		default:
			rest = append(rest, w)
		}
	}
	return rest, nil
}

// failWaitsAfterFeedGap is called when events were trimmed from the feed before the matcher read
// them. It fails every wait whose event may have been in that gap. The last argument is the
// position where the gap ends.
//
// A wait inherited from an earlier leader does not fail, because that leader may have processed the
// trimmed events. This exemption ends when the matcher first reaches the end of the feed.
func (t *leaderTerm) failWaitsAfterFeedGap(ctx context.Context, m *eventMatcher, types []job.EventType, first job.EventID) {
	missed := false
	for _, typ := range types {
		for _, w := range t.eventWaits.waitsForEventType(m, typ) {
			// The wait has missed nothing if it started after the gap, or if the matcher checked it
			// against the events before they were trimmed. Some steps also search for events that
			// precede the step's start. Losing those events does not fail the step.
			readPastGap := w.joinedAtReadRound < m.completedReadRounds && !m.furthestFeedPosition.Less(first)
			processed := w.startLogIndex >= first.Index || !w.lastComparedEvent.Less(first) || readPastGap
			missed = missed || !processed
			if !processed && (!w.fromEarlierLeader || m.hasReachedFeedEnd) {
				t.resolveWait(m, w, nil, nil, &job.RunError{
					Kind: "unknown",
					Message: "the step fell behind the event feed and may have missed its event; " +
						"reduce the number of waiting steps, or raise event_feed_size",
				})
			}
		}
	}
	if missed {
		t.log.WarnContext(ctx, "events were trimmed from the feed before this leader could check whether any step was waiting for them", obs.Workflow(string(m.workflow)), obs.LogIndex(first.Index))
	}
}

// resolveWait closes the event wait w, and queues a message that delivers the event or the error to
// the workflow run that was waiting. text is the JSON encoding of e. Both are nil for an error.
func (t *leaderTerm) resolveWait(m *eventMatcher, w *eventWait, e *model.Event, text job.JSON, failed *job.RunError) {
	t.eventWaits.mu.Lock()
	defer t.eventWaits.mu.Unlock()
	if w.closed {
		return
	}
	t.eventWaits.closeWait(w)
	w.noMatchThroughTime = 0 // an error delays every timer until it is delivered
	if e != nil {
		w.noMatchThroughTime = e.Time - 1
		w.matchedAtStart = e.ID.Index <= w.startLogIndex
	}
	m.pendingPayloadBytes += len(text)
	m.pendingMessages = append(m.pendingMessages, messageTo(w.run.Namespace, w.run.ID, model.RunMessage{
		Kind:      model.RunEvent,
		Step:      w.stepID,
		AttemptID: w.stepAttempt,
		Payload:   text,
		Error:     failed,
	}))
}

// acquireMatchSlot blocks until m may run. A channel serves its waiters in order, so no workflow starves.
func (t *leaderTerm) acquireMatchSlot(m *eventMatcher) {
	t.eventWaits.matchSemaphore <- struct{}{}
	m.sliceCostUsed = 0
}

// releaseMatchSlotAndPropose lets the next matcher run, and then proposes m's pending messages.
func (t *leaderTerm) releaseMatchSlotAndPropose(ctx context.Context, m *eventMatcher) {
	<-t.eventWaits.matchSemaphore
	// One event can wake many steps. Propose the messages in chunks, so that they do not delay
	// other writes to the log.
	for part := range slices.Chunk(m.pendingMessages, maxRunsPerBatch) {
		t.proposeIdempotent(ctx, part...)
	}
	m.pendingMessages = nil
	m.pendingPayloadBytes = 0
}
