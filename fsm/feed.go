package fsm

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"sort"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/notify"
)

// The bounds of the ring, which is bounded in bytes too: Config.RingBytes.
const (
	maxRingEvents = 16_384
	// maxEventsPerRead is how many events Next gives at most, but for one whole entry.
	maxEventsPerRead = 4096
	// maxEventsWithoutRows is the same for SubscribeWithoutRows.
	maxEventsWithoutRows = 512
)

// endOfEntry is after all events of an entry.
func endOfEntry(index uint64) job.EventID { return job.EventID{Index: index, N: math.MaxUint32} }

// eventRing holds the newest batches of the feed. It has every batch after base;
// older ones are in SQLite. What is not flushed yet is never dropped.
type eventRing struct {
	maxBytes   int // bytes
	mu         sync.RWMutex
	entries    []*feedEntry // oldest first, from head on
	head       int
	base       uint64
	last       job.EventID
	eventCount int
	bytes      int
	appended   notify.Broadcaster
}

// add appends a batch and drops old ones that SQLite has.
func (r *eventRing) add(x *feedEntry, flushed uint64) {
	r.mu.Lock()
	r.entries = append(r.entries, x)
	r.eventCount += len(x.events)
	r.bytes += x.bytes
	r.last = x.events[len(x.events)-1].ID
	for r.head < len(r.entries)-1 && (r.eventCount > maxRingEvents || r.bytes > r.maxBytes) && r.entries[r.head].index <= flushed {
		old := r.entries[r.head]
		r.entries[r.head] = nil
		r.head++
		r.eventCount -= len(old.events)
		r.bytes -= old.bytes
		r.base = old.index
	}
	if r.head > 1024 && r.head > len(r.entries)/2 {
		n := copy(r.entries, r.entries[r.head:])
		clear(r.entries[n:])
		r.entries, r.head = r.entries[:n], 0
	}
	r.mu.Unlock()
	r.appended.Broadcast()
}

// reset empties the ring: everything up to base is in SQLite.
func (r *eventRing) reset(base uint64) {
	r.mu.Lock()
	r.entries, r.head, r.eventCount, r.bytes = nil, 0, 0, 0
	r.base, r.last = base, endOfEntry(base)
	r.mu.Unlock()
	r.appended.Broadcast()
}

// eventsAfter returns events that follow the cursor, whole entries but perhaps the
// first, up to most. ok is false when the ring no longer reaches back to the
// cursor; base is where it begins.
func (r *eventRing) eventsAfter(cursor job.EventID, most int) (events []job.Event, base uint64, ok bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.covers(cursor) {
		return nil, r.base, false
	}
	live := r.entries[r.head:]
	i := sort.Search(len(live), func(i int) bool { return live[i].index >= cursor.Index })
	if i < len(live) && len(eventsAfterCursor(live[i], cursor)) == 0 {
		i++ // the cursor is at its end
	}
	if i == len(live) {
		return nil, r.base, true
	}
	events = eventsAfterCursor(live[i], cursor)
	if i == len(live)-1 || len(events) >= most {
		return events, r.base, true // shared with other subscriptions, and never changed
	}
	events = slices.Clone(events)
	for i++; i < len(live) && len(events) < most; i++ {
		events = append(events, live[i].events...)
	}
	return events, r.base, true
}

// entryAt returns the batch of an entry, nil when the ring does not have it.
func (r *eventRing) entryAt(index uint64) *feedEntry {
	r.mu.RLock()
	defer r.mu.RUnlock()
	live := r.entries[r.head:]
	i := sort.Search(len(live), func(i int) bool { return live[i].index >= index })
	if i == len(live) || live[i].index != index {
		return nil
	}
	return live[i]
}

// eventsOfTypes returns events of some types that follow the cursor, up to about most, and moves
// the cursor over those that it has passed over. ok and base are as with after.
func (r *eventRing) eventsOfTypes(cursor *job.EventID, only eventTypeSet, most int) (events []job.Event, base uint64, ok bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.covers(*cursor) {
		return nil, r.base, false
	}
	live := r.entries[r.head:]
	i := sort.Search(len(live), func(i int) bool { return live[i].index >= cursor.Index })
	for ; i < len(live) && len(events) < most; i++ {
		if rest := eventsAfterCursor(live[i], *cursor); len(rest) > 0 {
			events = only.appendMatching(events, rest)
			*cursor = rest[len(rest)-1].ID
		}
	}
	return events, r.base, true
}

// covers reports whether the ring has all that follows the cursor.
func (r *eventRing) covers(cursor job.EventID) bool {
	return cursor.Index > r.base || cursor.Index == r.base && (cursor.N == math.MaxUint32 || r.base == 0)
}

// eventTypeSet has a bit for each type of event; the zero one is all.
type eventTypeSet [256 / 64]uint64

func newEventTypeSet(types []job.EventType) (s eventTypeSet) {
	for _, t := range types {
		s[t/64] |= 1 << (t % 64)
	}
	return s
}

// appendMatching appends those of from that are of the set's types.
func (s eventTypeSet) appendMatching(events, from []job.Event) []job.Event {
	for i := range from {
		if t := from[i].Type; s[t/64]&(1<<(t%64)) != 0 {
			events = append(events, from[i])
		}
	}
	return events
}

// eventsAfterCursor are the events of a batch after the cursor.
func eventsAfterCursor(x *feedEntry, cursor job.EventID) []job.Event {
	switch {
	case x.index > cursor.Index:
		return x.events
	case x.index < cursor.Index || uint64(cursor.N)+1 >= uint64(len(x.events)):
		return nil
	default:
		return x.events[cursor.N+1:]
	}
}

// Subscription reads the feed from a place on. It costs nothing between calls:
// it is a cursor over the ring, and over SQLite when it is slower than the ring.
// One goroutine uses it.
type Subscription struct {
	m              *Machine
	cursor         job.EventID
	withoutRows    bool
	buf            []job.Event // what a light one gave last
	types          eventTypeSet
	includeTrimmed bool // see SubscribeStored
}

// Subscribe returns a subscription to all events after the given one. The zero
// EventID asks for everything since the beginning of the cluster; FirstEvent for
// everything that is kept; LastEvent for what happens from now on.
func (m *Machine) Subscribe(after job.EventID) *Subscription {
	return &Subscription{m: m, cursor: after}
}

// SubscribeWithoutRows is Subscribe for whoever may take long over what Next returns: that
// is little, and has no rows, which would stay in memory meanwhile. The slice is valid
// until the next call.
func (m *Machine) SubscribeWithoutRows(after job.EventID) *Subscription {
	return &Subscription{m: m, cursor: after, withoutRows: true}
}

// SubscribeTypes is Subscribe for whoever wants events of a few types: the others cost
// nearly nothing.
func (m *Machine) SubscribeTypes(after job.EventID, types ...job.EventType) *Subscription {
	return &Subscription{m: m, cursor: after, types: newEventTypeSet(types)}
}

// SubscribeStored is like SubscribeTypes, but also returns trimmed events that are still stored. A
// restore hides the backup's events from clients. Triggers and waiting steps must still process
// them, because the restored state includes the jobs and runs that those events describe.
func (m *Machine) SubscribeStored(after job.EventID, types ...job.EventType) *Subscription {
	return &Subscription{m: m, cursor: after, types: newEventTypeSet(types), includeTrimmed: true}
}

// Cursor is the id after which Next goes on.
func (s *Subscription) Cursor() job.EventID { return s.cursor }

// Next blocks until there is an event and returns at least one: in order, without
// gap or repeat, those of one log entry never divided between two calls (but when
// the subscription began inside one). The slice may be shared and must not be
// changed.
//
// It returns a *job.Error with code "events_trimmed" when events after the cursor
// are no longer kept, ctx's error when that ends first, and that of the machine
// when it has come to its end.
func (s *Subscription) Next(ctx context.Context) ([]job.Event, error) {
	for {
		if err := ctx.Err(); err != nil {
			return nil, context.Cause(ctx)
		}
		arrival := s.m.ring.appended.Wait()
		before := s.cursor
		if events, err := s.Poll(ctx); err != nil || len(events) > 0 {
			return events, err
		}
		if s.cursor != before {
			continue
		}
		if err := s.m.fatalError(); err != nil {
			return nil, err
		}
		select {
		case <-ctx.Done():
		case <-arrival:
		}
	}
}

// Poll is like Next, but reads only one part of the feed and does not wait. It may return no events
// and still advance the cursor. If the cursor does not move, it is at the end of the feed.
func (s *Subscription) Poll(ctx context.Context) ([]job.Event, error) {
	if trimmed := s.m.feedTrimmed.Load(); !s.includeTrimmed && s.isBehindTrim(trimmed) {
		return nil, cmp.Or(s.m.CheckCursor(s.cursor), errTrimmed(s.cursor, trimmed))
	}
	most := maxEventsPerRead
	if s.withoutRows {
		most = maxEventsWithoutRows
	}
	events, base, ok := s.fromRing(most)
	if !ok {
		var err error
		if events, err = s.fromStore(ctx, base, most); err != nil {
			return nil, err
		}
		if len(events) == 0 {
			s.cursor = endOfEntry(base) // nothing happened in between
			return nil, nil
		}
		if s.types != (eventTypeSet{}) {
			s.cursor = events[len(events)-1].ID
			events = s.types.appendMatching(nil, events)
		}
	}
	if len(events) == 0 {
		return nil, nil
	}
	s.cursor = events[len(events)-1].ID
	if s.withoutRows && ok {
		s.buf = append(s.buf[:0], events...)
		events = s.buf
		for i := range events {
			events[i].Row = nil
		}
	}
	return events, nil
}

// isBehindTrim reports whether the cursor is before the end of the trimmed events.
func (s *Subscription) isBehindTrim(trimmed uint64) bool {
	return trimmed > 0 && s.cursor.Less(endOfEntry(trimmed))
}

// fromStore reads the next events from SQLite, up to entry last.
func (s *Subscription) fromStore(ctx context.Context, last uint64, most int) ([]job.Event, error) {
	events, err := s.m.storedEvents(ctx, s.cursor, last, most)
	// Check after reading, because a flush may delete trimmed events at any time. It deletes all of
	// them together. Trimmed events that cannot be read count as deleted.
	if trimmed := s.m.feedTrimmed.Load(); s.isBehindTrim(trimmed) {
		kept := false
		if err == nil {
			kept, err = s.m.storesEventsThrough(ctx, trimmed)
		}
		if !kept && ctx.Err() == nil {
			return nil, errTrimmed(s.cursor, trimmed)
		}
	}
	return events, err
}

func (s *Subscription) fromRing(most int) (events []job.Event, base uint64, ok bool) {
	if s.types != (eventTypeSet{}) {
		return s.m.ring.eventsOfTypes(&s.cursor, s.types, most)
	}
	return s.m.ring.eventsAfter(s.cursor, most)
}

const codeTrimmed = "events_trimmed"

// IsTrimmed reports whether err means that a subscription fell behind the oldest stored event.
func IsTrimmed(err error) bool {
	e, ok := errors.AsType[*job.Error](err)
	return ok && e.Code == codeTrimmed
}

func errTrimmed(after job.EventID, trimmed uint64) error {
	return job.Errorf(job.NotFound, codeTrimmed, "the events after %s are no longer kept", after).
		WithHint("begin again after event %d", trimmed)
}

// CheckCursor returns an "events_trimmed" error if an event ID is from before the last restore or
// recovery.
func (m *Machine) CheckCursor(after job.EventID) error {
	base := m.Settings().RestoreIndex
	if after.Index >= base {
		return nil
	}
	return job.Errorf(job.NotFound, codeTrimmed, "the events after %s are no longer kept: the cluster was restored or recovered, and earlier events may have been rolled back", after).
		WithHint("read the current state, and begin again after event %d", m.FirstEvent().Index)
}

// FirstEvent is the place before the oldest event that is kept.
func (m *Machine) FirstEvent() job.EventID {
	if t := m.feedTrimmed.Load(); t > 0 {
		return endOfEntry(t)
	}
	return job.EventID{}
}

// LastEvent is the newest event, or after a start the place behind everything
// that was there. Whoever subscribes to it gets what happens from now on.
func (m *Machine) LastEvent() job.EventID {
	m.ring.mu.RLock()
	defer m.ring.mu.RUnlock()
	return m.ring.last
}
