package cluster

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// noCommitCallPeers drops commit notifications that ask for a response.
type noCommitCallPeers struct{ Peers }

func (p noCommitCallPeers) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	if method == methodNotifyCommit {
		return nil, job.ErrOutcomeUnknown
	}
	return p.Peers.Call(ctx, node, method, body)
}

// TestCommitNotify checks that all nodes apply a committed entry without waiting for a timer,
// regardless of which node proposed it.
func TestCommitNotify(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, func(cfg *Config) { cfg.Peers = noCommitCallPeers{cfg.Peers} })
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
			t.Errorf("replication took %s, want no wait for Raft's commit timer", took)
		}
	})
}

// dropCommitNotifyPeers drops commit notifications that are not attached to a response.
type dropCommitNotifyPeers struct{ Peers }

func (dropCommitNotifyPeers) Send(string, string, []byte) bool { return false }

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
			t.Errorf("the follower took %s to apply the entry, want no wait for Raft's commit timer", took)
		}
	})
}
