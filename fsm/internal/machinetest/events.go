package machinetest

import (
	"testing"

	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

// ReadEvents reads exactly n events from subscription.
func ReadEvents(t *testing.T, subscription *feed.Subscription, n int) []model.Event {
	t.Helper()
	var received []model.Event
	for len(received) < n {
		events, err := subscription.Next(t.Context())
		if err != nil {
			t.Fatalf("after %d events: %v", len(received), err)
		}
		if len(events) == 0 {
			t.Fatal("Next returned no events and no error")
		}
		received = append(received, events...)
	}

	if len(received) != n {
		t.Fatalf("got %d events, want %d", len(received), n)
	}
	return received
}

// EventsWithoutJobRows returns a copy of events without the Row field, which is not stored.
func EventsWithoutJobRows(events []model.Event) []model.Event {
	stripped := make([]model.Event, len(events))
	for i, e := range events {
		e.Row = nil
		stripped[i] = e
	}
	return stripped
}

// AllFeedEvents returns all retained events, without their job rows.
func AllFeedEvents(t testing.TB, m *fsm.Machine) []model.Event {
	t.Helper()
	subscription := m.Feed().Subscribe(m.Feed().OldestCursor())
	var retained []model.Event
	for subscription.Cursor().Less(m.Feed().LastEvent()) {
		before := subscription.Cursor()
		events, err := subscription.Poll(t.Context())
		testenv.NoError(t, err)
		if subscription.Cursor() == before {
			break
		}
		retained = append(retained, EventsWithoutJobRows(events)...)
	}
	return retained
}
