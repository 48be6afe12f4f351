package raftquirks

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// PreVoteDelay depends on the interval, and package transport blocks entries until a heartbeat succeeds.
func TestHeartbeatsContinueWhileEntriesAreBlocked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		n.lead(t)
		var heartbeats atomic.Int32
		n.replicateTo(t, func(req *raft.AppendEntriesRequest) bool {
			if IsHeartbeat(req) {
				heartbeats.Add(1)
			} else {
				<-t.Context().Done()
			}
			return true
		})
		for range 20 {
			time.Sleep(timeout / 5)
			if heartbeats.Swap(0) == 0 {
				t.Fatal("no heartbeat for a fifth of the timeout")
			}
		}
	})
}

// The tests in cluster/heartbeat_test.go reproduce the races that the guard prevents.
func TestEveryTermChangeWaitsForTheFastPath(t *testing.T) {
	t.Parallel()
	for name, request := range map[string]any{
		"entries":  entriesRequest(2),
		"snapshot": snapshotRequest(),
		"vote":     &raft.RequestVoteRequest{RPCHeader: header("b", "b"), Term: 2},
		"election": &raft.TimeoutNowRequest{RPCHeader: header("b", "b")},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := newNode(t, twoVoters)
				consumer := make(chan raft.RPC)
				guard := NewHeartbeatGuard(n.store, HeartbeatGuardConfig{Raft: func() *raft.Raft { return n.Raft }, Consumer: consumer})
				n.stable = guard
				n.transport = consumerTransport{n.local, consumer}
				n.start(t)

				var termDuringHeartbeat uint64
				handle := guard.WrapHandler(func(raft.RPC) {
					consumer <- raft.RPC{Command: request, Reader: strings.NewReader(emptySnapshot), RespChan: make(chan raft.RPCResponse, 1)}
					synctest.Wait()
					termDuringHeartbeat = n.CurrentTerm()
				})
				handle(raft.RPC{Command: &raft.AppendEntriesRequest{RPCHeader: header("b", "b"), Term: 1}, RespChan: make(chan raft.RPCResponse, 1)})
				synctest.Wait()
				if termDuringHeartbeat != 1 || n.CurrentTerm() != 2 {
					t.Errorf("got term %d during the heartbeat and %d after it, want 1 and 2", termDuringHeartbeat, n.CurrentTerm())
				}
			})
		})
	}
}

type consumerTransport struct {
	*raft.InmemTransport
	consumer chan raft.RPC
}

func (c consumerTransport) Consumer() <-chan raft.RPC { return c.consumer }
