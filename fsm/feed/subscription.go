package feed

import (
	"cmp"
	"context"

	"github.com/orrery-io/orrery/api/job"
)

// Subscription reads the feed from a place on. It costs nothing between calls:
// it is a cursor over the ring, and over SQLite when it is slower than the ring.
// One goroutine uses it.
type Subscription struct {
	feed           *Feed
	cursor         job.EventID
	withoutRows    bool
	buf            []job.Event // what a light one gave last
	types          eventTypeSet
	includeTrimmed bool // see SubscribeStored
}

// Subscribe returns a subscription to all events after the given one. The zero
// EventID asks for everything since the beginning of the cluster; FirstEvent for
// everything that is kept; LastEvent for what happens from now on.
func (f *Feed) Subscribe(after job.EventID) *Subscription {
	return &Subscription{feed: f, cursor: after}
}

// SubscribeWithoutRows is Subscribe for whoever may take long over what Next returns: that
// is little, and has no rows, which would stay in memory meanwhile. The slice is valid
// until the next call.
func (f *Feed) SubscribeWithoutRows(after job.EventID) *Subscription {
	return &Subscription{feed: f, cursor: after, withoutRows: true}
}

// SubscribeTypes is Subscribe for whoever wants events of a few types: the others cost
// nearly nothing.
func (f *Feed) SubscribeTypes(after job.EventID, types ...job.EventType) *Subscription {
	return &Subscription{feed: f, cursor: after, types: newEventTypeSet(types)}
}

// SubscribeStored is like SubscribeTypes, but also returns trimmed events that are still stored. A
// restore hides the backup's events from clients. Triggers and waiting steps must still process
// them, because the restored state includes the jobs and runs that those events describe.
func (f *Feed) SubscribeStored(after job.EventID, types ...job.EventType) *Subscription {
	return &Subscription{feed: f, cursor: after, types: newEventTypeSet(types), includeTrimmed: true}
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
		arrival := s.feed.ring.appended.Wait()
		before := s.cursor
		if events, err := s.Poll(ctx); err != nil || len(events) > 0 {
			return events, err
		}
		if s.cursor != before {
			continue
		}
		if err := s.feed.live.Err(); err != nil {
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
	if trimmed := s.feed.trimmed.Load(); !s.includeTrimmed && s.isBehindTrim(trimmed) {
		return nil, cmp.Or(s.feed.CheckCursor(s.cursor), errTrimmed(s.cursor, trimmed))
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
	events, err := s.feed.storedEvents(ctx, s.cursor, last, most)
	// Check after reading, because a flush may delete trimmed events at any time. It deletes all of
	// them together. Trimmed events that cannot be read count as deleted.
	if trimmed := s.feed.trimmed.Load(); s.isBehindTrim(trimmed) {
		kept := false
		if err == nil {
			kept, err = s.feed.storesEventsThrough(ctx, trimmed)
		}
		if !kept && ctx.Err() == nil {
			return nil, errTrimmed(s.cursor, trimmed)
		}
	}
	return events, err
}

func (s *Subscription) fromRing(most int) (events []job.Event, base uint64, ok bool) {
	if s.types != (eventTypeSet{}) {
		return s.feed.ring.eventsOfTypes(&s.cursor, s.types, most)
	}
	return s.feed.ring.eventsAfter(s.cursor, most)
}
