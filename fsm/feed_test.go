package fsm_test

import (
	"context"
	"errors"
	"math"
	"reflect"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/feed"
	"github.com/orrery-io/orrery/fsm/internal/machinetest"
	"github.com/orrery-io/orrery/internal/model"
)

func TestFeed(t *testing.T) {
	t.Parallel()
	// The fill helper applies the given number of log entries, each with three events.
	fill := func(h *machinetest.Harness, entries int) {
		for range entries {
			h.Apply(machinetest.SubmitCommand(nil), machinetest.SubmitCommand(nil), machinetest.SubmitCommand(nil))
		}
	}
	t.Run("events are the same in memory and after a restart", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		fill(h, 50)
		live := machinetest.EventsWithoutJobRows(machinetest.ReadEvents(t, h.Machine.Feed().Subscribe(job.EventID{}), 150))
		for i := 1; i < len(live); i++ {
			if !live[i-1].ID.Less(live[i].ID) {
				t.Fatalf("events out of order: %s before %s", live[i-1].ID, live[i].ID)
			}
		}
		h.Reopen()
		if stored := machinetest.ReadEvents(t, h.Machine.Feed().Subscribe(job.EventID{}), 150); !reflect.DeepEqual(live, stored) {
			t.Errorf("stored events differ from live events:\n%+v\n%+v", live[0], stored[0])
		}
	})
	t.Run("a subscriber resumes from any event without gaps or duplicates", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		fill(h, 5)
		all := machinetest.EventsWithoutJobRows(machinetest.ReadEvents(t, h.Machine.Feed().Subscribe(job.EventID{}), 15))
		for range 2 {
			for i, e := range all[:14] {
				if got := machinetest.EventsWithoutJobRows(machinetest.ReadEvents(t, h.Machine.Feed().Subscribe(e.ID), 14-i)); !reflect.DeepEqual(got, all[i+1:]) {
					t.Errorf("wrong events after %s: %v", e.ID, got)
				}
			}
			h.Reopen()
		}
	})
	t.Run("there is no gap between SQLite and the ring buffer", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		fill(h, 30)
		h.Reopen()
		fill(h, 30) // reopening emptied the ring buffer, so the buffer holds only the events added here
		all := machinetest.ReadEvents(t, h.Machine.Feed().Subscribe(job.EventID{}), 180)
		for i, e := range all {
			if want := (job.EventID{Index: uint64(i/3 + 1), N: uint32(i % 3)}); e.ID != want {
				t.Fatalf("event %d has ID %s, want %s", i, e.ID, want)
			}
		}
	})
	t.Run("a slow subscriber reads evicted events from SQLite", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{MaxEventRingBytes: 16 << 10})
		const entries, perEntry = 20, 100
		batch := make([]command.Command, perEntry)
		for i := range batch {
			batch[i] = machinetest.SubmitCommand(nil)
		}
		slow := h.Machine.Feed().Subscribe(job.EventID{})
		for range entries {
			h.Apply(batch...)
			h.Flush()
		}
		seen := machinetest.ReadEvents(t, slow, perEntry*entries)
		if seen[0].Row != nil {
			t.Fatal("the first event was not evicted")
		}
		for i, e := range seen {
			if want := (job.EventID{Index: uint64(i/perEntry + 1), N: uint32(i % perEntry)}); e.ID != want {
				t.Fatalf("event %d has ID %s, want %s", i, e.ID, want)
			}
		}
	})
	t.Run("Next blocks until an event arrives or the context is cancelled", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		s := h.Machine.Feed().Subscribe(h.Machine.Feed().LastEvent())
		got := make(chan []model.Event)
		go func() {
			events, _ := s.Next(t.Context())
			got <- events
		}()
		h.MustApply(machinetest.SubmitCommand(nil))
		if events := <-got; len(events) != 1 || events[0].Row == nil {
			t.Errorf("got %+v", events)
		}
		gone := errors.New("gone")
		ctx, cancel := context.WithCancelCause(t.Context())
		cancel(gone)
		if _, err := s.Next(ctx); !errors.Is(err, gone) {
			t.Errorf("got error %v, want the context's cause", err)
		}
	})
	t.Run("reading trimmed events fails and reading retained events succeeds", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		fill(h, 10)
		h.MustApply(&command.TrimFeed{ThroughIndex: 4})
		for range 2 {
			for _, after := range []job.EventID{{}, {Index: 2, N: math.MaxUint32}, {Index: 4, N: 1}} {
				_, err := h.Machine.Feed().Subscribe(after).Next(t.Context())
				machinetest.WantCode(t, err, "events_trimmed")
			}
			if first := h.Machine.Feed().OldestCursor(); first != feed.LastEventIDOfEntry(4) {
				t.Errorf("got oldest cursor %s, want the end of entry 4", first)
			}
			events := machinetest.ReadEvents(t, h.Machine.Feed().Subscribe(h.Machine.Feed().OldestCursor()), 18)
			if events[0].ID.Index != 5 {
				t.Errorf("got first event %s, want an event of entry 5", events[0].ID)
			}
			if events, err := h.Machine.JobEvents(t.Context(), 1); err != nil || len(events) > 1 {
				t.Errorf("JobEvents for a trimmed job = %v, %v; want at most one event", events, err)
			}
			h.Reopen()
		}
		h.MustApply(&command.TrimFeed{ThroughIndex: 2}) // ignored, because the trim index never decreases
		h.MustApply(&command.TrimFeed{ThroughIndex: math.MaxUint64})
		h.Flush()
		if got := h.Machine.Feed().OldestCursor(); got != feed.LastEventIDOfEntry(h.LastIndex-1) {
			t.Errorf("got oldest cursor %s, want the end of the entry before the TrimFeed command", got)
		}
		if n := h.Machine.Feed().SizeOnDisk(); n != 0 {
			t.Errorf("got feed size %d, want 0", n)
		}
	})
	t.Run("FeedTrimIndex requests a trim when the feed exceeds its limit", func(t *testing.T) {
		h := machinetest.New(t, fsm.Config{})
		h.SetSetting("event_feed_size", 2000)
		if _, ok := h.Machine.FeedTrimIndex(math.MaxUint64); ok {
			t.Error("FeedTrimIndex requested a trim of an empty feed")
		}
		fill(h, 200)
		h.Flush()
		size := h.Machine.Feed().SizeOnDisk()
		through, ok := h.Machine.FeedTrimIndex(math.MaxUint64)
		if !ok || through == 0 || through >= h.LastIndex {
			t.Fatalf("FeedTrimIndex = %d, %v for a feed of %d bytes, want a partial trim", through, ok, size)
		}
		h.MustApply(&command.TrimFeed{ThroughIndex: through})
		h.Flush()
		if n := h.Machine.Feed().SizeOnDisk(); n > 2000 || n < 1000 {
			t.Errorf("got feed size %d after trimming, want 1000 to 2000", n)
		}
		var sum int64
		if err := h.Live().DB.ScanPool.QueryRowContext(t.Context(), "SELECT sum(length(doc)) FROM feed").Scan(&sum); err != nil || sum != h.Machine.Feed().SizeOnDisk() {
			t.Errorf("got tracked feed size %d, actual size %d, error %v", h.Machine.Feed().SizeOnDisk(), sum, err)
		}
		if _, ok := h.Machine.FeedTrimIndex(math.MaxUint64); ok {
			t.Error("FeedTrimIndex requested a second trim")
		}
	})
}

func TestFeedFilteredByEventType(t *testing.T) {
	t.Parallel()
	h := machinetest.New(t, fsm.Config{})
	changed := func() {
		h.MustApply(&command.PauseQueue{Queue: "q", Paused: true})
		h.MustApply(&command.PauseQueue{Queue: "q"})
	}
	types := []job.EventType{job.QueuePaused, job.QueueResumed}
	live := h.Machine.Feed().SubscribeTypes(h.Machine.Feed().LastEvent(), types...)
	for range 3 {
		h.Apply(machinetest.SubmitCommand(nil), machinetest.SubmitCommand(nil))
		changed()
	}
	got := machinetest.ReadEvents(t, live, 6)
	for i := range got {
		if want := types[i%2]; got[i].Type != want {
			t.Errorf("event %d has type %s, want %s", i, got[i].Type, want)
		}
	}
	// Read the same events from SQLite, followed by new events from the ring buffer.
	h.Flush()
	h.Machine.Feed().Reset(h.LastIndex, 0, h.Machine.Feed().SizeOnDisk())
	late := h.Machine.Feed().SubscribeTypes(job.EventID{}, types...)
	if again := machinetest.ReadEvents(t, late, 6); !reflect.DeepEqual(machinetest.EventsWithoutJobRows(got), machinetest.EventsWithoutJobRows(again)) {
		t.Errorf("got %v, want %v", again, got)
	}
	h.Apply(machinetest.SubmitCommand(nil))
	changed()
	machinetest.ReadEvents(t, late, 2)
}
