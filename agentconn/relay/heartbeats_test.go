package relay

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// recordingScheduler records the number of envelopes in each call to Deliver.
type recordingScheduler struct {
	Scheduler
	batchSizes chan int
}

func (s *recordingScheduler) Deliver(envs []wire.Envelope) { s.batchSizes <- len(envs) }

// takeBatchSizes returns the batch sizes recorded since the previous call.
func (s *recordingScheduler) takeBatchSizes() (sizes []int) {
	for len(s.batchSizes) > 0 {
		sizes = append(sizes, <-s.batchSizes)
	}
	return sizes
}

// A burst of idle heartbeats reaches the leader in a batch, but a lone heartbeat is sent
// immediately.
func TestIdleHeartbeatsAreBatched(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		leader := &recordingScheduler{batchSizes: make(chan int, 200)}
		r := New(Config{NodeID: "n1", Log: slog.New(slog.DiscardHandler)})
		r.Bind(nil, leader)
		r.leadershipSnapshot.Store(&leadershipView{leaderID: "n1", isLocal: true})
		send := func(h *wire.Heartbeat) { r.SendToLeader([]wire.Envelope{{Messages: []wire.Message{{Heartbeat: h}}}}) }
		for range 100 {
			send(&wire.Heartbeat{Seq: 1})
		}
		send(&wire.Heartbeat{Seq: 1, HeldAttempts: []wire.HeldAttempt{{Job: 1, Fence: 2}}}) // this heartbeat renews an attempt's lease, so it must be sent immediately
		if got, want := leader.takeBatchSizes(), []int{1, 1}; !slices.Equal(got, want) {
			t.Errorf("before the batch interval: got batch sizes %v, want %v", got, want)
		}
		time.Sleep(10 * heartbeatBatchInterval)
		synctest.Wait()
		send(&wire.Heartbeat{Seq: 2})
		if got, want := leader.takeBatchSizes(), []int{99, 1}; !slices.Equal(got, want) {
			t.Errorf("after the batch interval: got batch sizes %v, want %v", got, want)
		}
	})
}
