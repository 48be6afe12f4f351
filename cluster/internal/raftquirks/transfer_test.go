package raftquirks

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// leadWithBlockedReplication returns a leader whose follower has the whole log. The goroutine that replicates
// to the follower is blocked until the test ends.
func leadWithBlockedReplication(t *testing.T) *node {
	t.Helper()
	n := newNode(t, soleVoter)
	transport := &holdingTransport{InmemTransport: n.local, release: make(chan struct{})}
	n.transport = transport
	n.leadTwoVoters(t, acceptAll)
	t.Cleanup(func() {
		close(transport.release)
		time.Sleep(10 * timeout) // a blocked transfer would outlive Raft's shutdown
	})
	transport.from.Store(n.LastIndex())
	time.Sleep(timeout)
	return n
}

func TestTransferToCaughtUpTargetNeedsNoReplication(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := leadWithBlockedReplication(t)
		n.local.Disconnect("b") // fails TimeoutNow, which is the last step of a transfer
		err := n.LeadershipTransferToServer("b", "b").Error()
		if err == nil || !strings.Contains(err.Error(), "TimeoutNow") {
			t.Errorf("the transfer returned %v, want a failure of TimeoutNow", err)
		}
	})
}

// If this test fails, the library no longer needs a TransferGuard.
func TestSecondTransferBlocksBehindReplication(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := leadWithBlockedReplication(t)
		n.Apply(nil, 0)
		for range 2 {
			synctest.Wait()
			if n.LeadershipTransferToServer("b", "b").Error() == nil {
				t.Fatal("the transfer succeeded")
			}
		}
		time.Sleep(10 * timeout)
		if err := n.Apply(nil, 0).Error(); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			t.Errorf("Apply returned %v, want a rejection", err)
		}
	})
}

func TestGuardRejectsProposalsWhileTargetCatchesUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t, soleVoter)
		n.leadTwoVoters(t, acceptAll)
		var guard TransferGuard
		guard.RecordResponse("b", &raft.AppendEntriesRequest{Term: n.CurrentTerm(), PrevLogEntry: n.LastIndex() - 1},
			&raft.AppendEntriesResponse{Success: true})

		result := make(chan error, 1)
		go func() { result <- guard.Transfer(t.Context(), n.Raft, "b", "b") }()
		synctest.Wait()
		if err := guard.Apply(n.Raft, raft.Log{}).Error(); !errors.Is(err, raft.ErrLeadershipTransferInProgress) {
			t.Errorf("Apply returned %v, want a rejection", err)
		}
		if err := <-result; !errors.Is(err, errTargetBehind) {
			t.Errorf("Transfer returned %v, want errTargetBehind", err)
		}
		must(t, guard.Apply(n.Raft, raft.Log{}).Error())
	})
}
