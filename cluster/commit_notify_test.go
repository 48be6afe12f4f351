package cluster

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// TestCommitNotify: all nodes have applied what is committed without any time going by, whoever
// of them has proposed it.
func TestCommitNotify(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("first")
		time.Sleep(time.Second)
		ids, start := c.otherIDs(""), time.Now()
		for round := range 60 {
			var callers sync.WaitGroup
			for i := range 1 + round%5 {
				callers.Go(func() {
					if _, err := c.runningNode(ids[(round+i)%3]).Propose(t.Context(), newSubmitItem("x")); err != nil {
						t.Error(err)
					}
				})
			}
			callers.Wait()
			c.awaitConvergence(ids...)
		}
		if took := time.Since(start); took > 0 {
			t.Errorf("somebody has waited for raft's own timer: %s", took)
		}
	})
}

// dropCommitNotifyPeers loses the notifications that come alone.
type dropCommitNotifyPeers struct{ Peers }

func (p dropCommitNotifyPeers) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if method == methodNotifyCommit {
		return nil, job.ErrOutcomeUnknown
	}
	return p.Peers.Call(ctx, node, method, body)
}

// TestCommitNotificationIsPiggybackedOnReply: a node that has forwarded a call needs nothing but the answer.
func TestCommitNotificationIsPiggybackedOnReply(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, func(cfg *Config) { cfg.Peers = dropCommitNotifyPeers{cfg.Peers} })
		c.submitJob("first")
		time.Sleep(time.Second)
		follower, start := c.otherIDs(c.awaitLeader().cfg.ID)[0], time.Now()
		if _, err := c.runningNode(follower).Propose(t.Context(), newSubmitItem("x")); err != nil {
			t.Fatal(err)
		}
		c.awaitConvergence(follower)
		if took := time.Since(start); took > 0 {
			t.Errorf("it has waited for raft's own timer: %s", took)
		}
	})
}
