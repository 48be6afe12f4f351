package cluster

import (
	"context"
	"testing"
	"time"
)

// failTransferToStalledTarget returns a leader that has tried to hand over to a follower whose disk does not
// respond. Replication to that follower is blocked until finish is called.
func failTransferToStalledTarget(t *testing.T) (c *memCluster, leader *testNode, target string, finish func(error)) {
	t.Helper()
	c = newMemCluster(t, 0, nil)
	c.rpcTimeout = 10 * time.Second // as in production
	c.bootstrap(3, func(cfg *Config) {
		withStallingBackend(cfg)
		cfg.LogWriteTimeout = time.Minute
	})
	// A stopping node cannot abort its in-memory requests, so let them end first.
	t.Cleanup(func() {
		for _, id := range c.otherIDs("") {
			c.setIsolated(id, true)
		}
		time.Sleep(2 * c.rpcTimeout)
	})
	c.submitJob("first")
	time.Sleep(15 * time.Second)
	leader = c.awaitLeader()
	target = c.otherIDs(leader.cfg.ID)[0]

	// The first request after a reconnection is not pipelined, so Raft waits for its response.
	c.setIsolated(target, true)
	time.Sleep(200 * time.Millisecond)
	finish = stallNextWrite(t, c.runningNode(target).Node)
	c.submitJob("second")
	c.setIsolated(target, false)
	time.Sleep(time.Second)

	_, err := leader.TransferLeadership(t.Context(), target)
	assertErrorCode(t, err, "transfer_failed")
	return c, leader, target, finish
}

func assertAcceptsWrites(t *testing.T, n *testNode) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
	defer cancel()
	if _, err := n.Propose(ctx, newSubmitItem("last")); err != nil {
		t.Errorf("Propose returned %v", err)
	}
}

func TestTransferToStalledTarget(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "writes resume during the stall", func(t *testing.T) {
		_, leader, _, _ := failTransferToStalledTarget(t)
		assertAcceptsWrites(t, leader)
	})

	runSynctestCase(t, "a transfer succeeds after the stall", func(t *testing.T) {
		c, leader, target, finish := failTransferToStalledTarget(t)
		finish(nil)
		if got, err := leader.TransferLeadership(t.Context(), target); err != nil || got != target {
			t.Fatalf("TransferLeadership returned %q, %v; want %s", got, err, target)
		}
		assertAcceptsWrites(t, c.runningNode(target))
	})

	runSynctestCase(t, "the node can lead in a later term", func(t *testing.T) {
		c, leader, _, finish := failTransferToStalledTarget(t)
		c.setIsolated(leader.cfg.ID, true)
		time.Sleep(2 * time.Second)
		finish(nil)
		c.submitJob("third")
		c.setIsolated(leader.cfg.ID, false)
		time.Sleep(15 * time.Second)

		_, err := c.awaitLeader().TransferLeadership(t.Context(), leader.cfg.ID)
		mustSucceed(t, err)
		assertAcceptsWrites(t, leader)
	})
}
