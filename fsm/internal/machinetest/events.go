package machinetest

import (
	"math"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
)

// LastEventIDOfEntry returns the position after all events of a log entry.
func LastEventIDOfEntry(index uint64) job.EventID {
	return job.EventID{Index: index, N: math.MaxUint32}
}

// ReadEvents reads exactly n events from s.
func ReadEvents(t *testing.T, s *feed.Subscription, n int) []model.Event {
	t.Helper()
	var all []model.Event
	for len(all) < n {
		events, err := s.Next(t.Context())
		if err != nil {
			t.Fatalf("after %d events: %v", len(all), err)
		}
		if len(events) == 0 {
			t.Fatal("Next returned no events and no error")
		}
		all = append(all, events...)
	}
	if len(all) != n {
		t.Fatalf("got %d events, want %d", len(all), n)
	}
	return all
}

// EventsWithoutJobRows returns a copy of events without the Row field, which is not stored.
func EventsWithoutJobRows(events []model.Event) []model.Event {
	out := make([]model.Event, len(events))
	for i, e := range events {
		e.Row = nil
		out[i] = e
	}
	return out
}

// AllFeedEvents returns all retained events, without their job rows.
func AllFeedEvents(t testing.TB, m *fsm.Machine) []model.Event {
	t.Helper()
	s := m.Feed().Subscribe(m.Feed().OldestCursor())
	var all []model.Event
	for s.Cursor().Less(m.Feed().LastEvent()) {
		before := s.Cursor()
		events, err := s.Poll(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if s.Cursor() == before {
			break
		}
		all = append(all, EventsWithoutJobRows(events)...)
	}
	return all
}
