package relay

import (
	"log/slog"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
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

func TestBurstOfHeartbeatsIsBatchedInOrder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		leader := &recordingScheduler{batchSizes: make(chan int, 200)}
		r := New(Config{NodeID: "n1", Log: slog.New(slog.DiscardHandler)})
		r.Bind(nil, leader)
		r.leadershipSnapshot.Store(&leadershipView{leaderID: "n1", isLocal: true})
		heartbeat := wire.Envelope{Messages: []wire.Message{{Heartbeat: &wire.Heartbeat{AssignedAttempts: []wire.AssignedAttempt{{Job: 1, Fence: 2}}}}}}
		send := func(n int, e wire.Envelope) {
			for range n {
				r.SendToLeader([]wire.Envelope{e})
			}
		}
		send(unbatchedHeartbeats+50, heartbeat)
		send(1, wire.Envelope{Messages: []wire.Message{{Ack: &wire.Ack{}}}}) // must neither wait nor overtake
		send(30, wire.Envelope{OpenSessionHello: &wire.Hello{}})
		time.Sleep(2 * heartbeatBatchInterval)
		send(1, heartbeat)
		if got, want := leader.takeBatchSizes(), append(slices.Repeat([]int{1}, unbatchedHeartbeats), 50, 1, 30, 1); !slices.Equal(got, want) {
			t.Errorf("got batch sizes %v, want %v", got, want)
		}
	})
}
