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
)

// The bounds of the ring, which is bounded in bytes too: Config.RingBytes.
const (
	ringEvents = 16_384
	// nextEvents is how many events Next gives at most, but for one whole entry.
	nextEvents = 4096
	// lightEvents is the same for SubscribeLight.
	lightEvents = 512
)

// endOf is after all events of an entry.
func endOf(index uint64) job.EventID { return job.EventID{Index: index, N: math.MaxUint32} }

// ring holds the newest batches of the feed. It has every batch after base;
// older ones are in SQLite. What is not flushed yet is never dropped.
type ring struct {
	most    int // bytes
	mu      sync.RWMutex
	batches []*batch // oldest first, from head on
	head    int
	base    uint64
	last    job.EventID
	events  int
	bytes   int
	arrival signal
}

// add appends a batch and drops old ones that SQLite has.
func (r *ring) add(x *batch, flushed uint64) {
	r.mu.Lock()
	r.batches = append(r.batches, x)
	r.events += len(x.events)
	r.bytes += x.bytes
	r.last = x.events[len(x.events)-1].ID
	for r.head < len(r.batches)-1 && (r.events > ringEvents || r.bytes > r.most) && r.batches[r.head].index <= flushed {
		old := r.batches[r.head]
		r.batches[r.head] = nil
		r.head++
		r.events -= len(old.events)
		r.bytes -= old.bytes
		r.base = old.index
	}
	if r.head > 1024 && r.head > len(r.batches)/2 {
		n := copy(r.batches, r.batches[r.head:])
		clear(r.batches[n:])
		r.batches, r.head = r.batches[:n], 0
	}
	r.mu.Unlock()
	r.arrival.broadcast()
}

// reset empties the ring: everything up to base is in SQLite.
func (r *ring) reset(base uint64) {
	r.mu.Lock()
	r.batches, r.head, r.events, r.bytes = nil, 0, 0, 0
	r.base, r.last = base, endOf(base)
	r.mu.Unlock()
	r.arrival.broadcast()
}

// after returns events that follow the cursor, whole entries but perhaps the
// first, up to most. ok is false when the ring no longer reaches back to the
// cursor; base is where it begins.
func (r *ring) after(cursor job.EventID, most int) (events []job.Event, base uint64, ok bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.reaches(cursor) {
		return nil, r.base, false
	}
	live := r.batches[r.head:]
	i := sort.Search(len(live), func(i int) bool { return live[i].index >= cursor.Index })
	if i < len(live) && len(following(live[i], cursor)) == 0 {
		i++ // the cursor is at its end
	}
	if i == len(live) {
		return nil, r.base, true
	}
	events = following(live[i], cursor)
	if i == len(live)-1 || len(events) >= most {
		return events, r.base, true // shared with other subscriptions, and never changed
	}
	events = slices.Clone(events)
	for i++; i < len(live) && len(events) < most; i++ {
		events = append(events, live[i].events...)
	}
	return events, r.base, true
}

// at returns the batch of an entry, nil when the ring does not have it.
func (r *ring) at(index uint64) *batch {
	r.mu.RLock()
	defer r.mu.RUnlock()
	live := r.batches[r.head:]
	i := sort.Search(len(live), func(i int) bool { return live[i].index >= index })
	if i == len(live) || live[i].index != index {
		return nil
	}
	return live[i]
}

// pick returns events of some types that follow the cursor, up to about most, and moves
// the cursor over those that it has passed over. ok and base are as with after.
func (r *ring) pick(cursor *job.EventID, only typeSet, most int) (events []job.Event, base uint64, ok bool) {
	r.mu.RLock()
	defer r.mu.RUnlock()
	if !r.reaches(*cursor) {
		return nil, r.base, false
	}
	live := r.batches[r.head:]
	i := sort.Search(len(live), func(i int) bool { return live[i].index >= cursor.Index })
	for ; i < len(live) && len(events) < most; i++ {
		if rest := following(live[i], *cursor); len(rest) > 0 {
			events = only.appendTo(events, rest)
			*cursor = rest[len(rest)-1].ID
		}
	}
	return events, r.base, true
}

// reaches reports whether the ring has all that follows the cursor.
func (r *ring) reaches(cursor job.EventID) bool {
	return cursor.Index > r.base || cursor.Index == r.base && (cursor.N == math.MaxUint32 || r.base == 0)
}

// typeSet has a bit for each type of event; the zero one is all.
type typeSet [256 / 64]uint64

func typesOf(types []job.EventType) (s typeSet) {
	for _, t := range types {
		s[t/64] |= 1 << (t % 64)
	}
	return s
}

// appendTo appends those of from that are of the set's types.
func (s typeSet) appendTo(events, from []job.Event) []job.Event {
	for i := range from {
		if t := from[i].Type; s[t/64]&(1<<(t%64)) != 0 {
			events = append(events, from[i])
		}
	}
	return events
}

// following are the events of a batch after the cursor.
func following(x *batch, cursor job.EventID) []job.Event {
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
	m      *Machine
	cursor job.EventID
	light  bool
	copies []job.Event // what a light one gave last
	only   typeSet
	stored bool // see SubscribeStored
}

// Subscribe returns a subscription to all events after the given one. The zero
// EventID asks for everything since the beginning of the cluster; FirstEvent for
// everything that is kept; LastEvent for what happens from now on.
func (m *Machine) Subscribe(after job.EventID) *Subscription {
	return &Subscription{m: m, cursor: after}
}

// SubscribeLight is Subscribe for whoever may take long over what Next returns: that
// is little, and has no rows, which would stay in memory meanwhile. The slice is valid
// until the next call.
func (m *Machine) SubscribeLight(after job.EventID) *Subscription {
	return &Subscription{m: m, cursor: after, light: true}
}

// SubscribeTo is Subscribe for whoever wants events of a few types: the others cost
// nearly nothing.
func (m *Machine) SubscribeTo(after job.EventID, types ...job.EventType) *Subscription {
	return &Subscription{m: m, cursor: after, only: typesOf(types)}
}

// SubscribeStored is like SubscribeTo, but also returns trimmed events that are still stored. A
// restore hides the backup's events from clients. Triggers and waiting steps must still process
// them, because the restored state includes the jobs and runs that those events describe.
func (m *Machine) SubscribeStored(after job.EventID, types ...job.EventType) *Subscription {
	return &Subscription{m: m, cursor: after, only: typesOf(types), stored: true}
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
		arrival := s.m.ring.arrival.wait()
		before := s.cursor
		if events, err := s.Poll(ctx); err != nil || len(events) > 0 {
			return events, err
		}
		if s.cursor != before {
			continue
		}
		if err := s.m.failed(); err != nil {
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
	if trimmed := s.m.trimmed.Load(); !s.stored && s.behind(trimmed) {
		return nil, cmp.Or(s.m.CheckCursor(s.cursor), errTrimmed(s.cursor, trimmed))
	}
	most := nextEvents
	if s.light {
		most = lightEvents
	}
	events, base, ok := s.fromRing(most)
	if !ok {
		var err error
		if events, err = s.fromStore(ctx, base, most); err != nil {
			return nil, err
		}
		if len(events) == 0 {
			s.cursor = endOf(base) // nothing happened in between
			return nil, nil
		}
		if s.only != (typeSet{}) {
			s.cursor = events[len(events)-1].ID
			events = s.only.appendTo(nil, events)
		}
	}
	if len(events) == 0 {
		return nil, nil
	}
	s.cursor = events[len(events)-1].ID
	if s.light && ok {
		s.copies = append(s.copies[:0], events...)
		events = s.copies
		for i := range events {
			events[i].Row = nil
		}
	}
	return events, nil
}

// behind reports whether the cursor is before the end of the trimmed events.
func (s *Subscription) behind(trimmed uint64) bool {
	return trimmed > 0 && s.cursor.Less(endOf(trimmed))
}

// fromStore reads the next events from SQLite, up to entry last.
func (s *Subscription) fromStore(ctx context.Context, last uint64, most int) ([]job.Event, error) {
	events, err := s.m.storedEvents(ctx, s.cursor, last, most)
	// Check after reading, because a flush may delete trimmed events at any time. It deletes all of
	// them together. Trimmed events that cannot be read count as deleted.
	if trimmed := s.m.trimmed.Load(); s.behind(trimmed) {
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
	if s.only != (typeSet{}) {
		return s.m.ring.pick(&s.cursor, s.only, most)
	}
	return s.m.ring.after(s.cursor, most)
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
	if t := m.trimmed.Load(); t > 0 {
		return endOf(t)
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

// signal wakes everybody who waits. The zero signal is ready.
type signal struct {
	mu sync.Mutex
	ch chan struct{}
}

// wait returns a channel that the next broadcast closes.
func (s *signal) wait() <-chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ch == nil {
		s.ch = make(chan struct{})
	}
	return s.ch
}

func (s *signal) broadcast() {
	s.mu.Lock()
	if s.ch != nil {
		close(s.ch)
		s.ch = nil
	}
	s.mu.Unlock()
}
