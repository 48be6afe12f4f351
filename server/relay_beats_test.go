package server

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// inbox is a leader that notes how much came at a time.
type inbox struct {
	relayScheduler
	sizes chan int
}

func (i *inbox) Deliver(envs []wire.Envelope) { i.sizes <- len(envs) }

// came returns the sizes since the last call.
func (i *inbox) came() (sizes []int) {
	for len(i.sizes) > 0 {
		sizes = append(sizes, <-i.sizes)
	}
	return sizes
}

// TestRelay_beats: heartbeats of idle agents come to the leader together when there are many, and one alone at once.
func TestRelay_beats(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		leader := &inbox{sizes: make(chan int, 200)}
		r := newRelay("n1", nil, nil, slog.New(slog.DiscardHandler))
		r.bind(nil, leader)
		r.leadership.Store(&leadership{leader: "n1", here: true})
		say := func(h *wire.Heartbeat) { r.ToLeader([]wire.Envelope{{Messages: []wire.Message{{Heartbeat: h}}}}) }
		for range 100 {
			say(&wire.Heartbeat{Seq: 1})
		}
		say(&wire.Heartbeat{Seq: 1, Held: []wire.Held{{Job: 1, Fence: 2}}}) // a lease hangs on it
		if got, want := leader.came(), []int{1, 1}; !slices.Equal(got, want) {
			t.Errorf("at once came %v, want %v", got, want)
		}
		time.Sleep(10 * gatherBeats)
		synctest.Wait()
		say(&wire.Heartbeat{Seq: 2})
		if got, want := leader.came(), []int{99, 1}; !slices.Equal(got, want) {
			t.Errorf("later came %v, want %v", got, want)
		}
	})
}
