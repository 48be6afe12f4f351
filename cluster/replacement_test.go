package cluster

import (
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
)

func TestVoterReplacement(t *testing.T) {
	t.Parallel()
	const replaceAfter = 20 * time.Second
	quick := func(cfg *Config) { cfg.deadNodeCleanupAfter = replaceAfter }
	replace := func(c *memCluster, old, fresh string) {
		c.submitJob(fresh)
		time.Sleep(3 * time.Second)
		mustSucceed(c.t, c.stop(old))
		c.addNode(fresh, quick)
		c.start(fresh)
		c.awaitMember(fresh, func(m api.Member) bool { return m.Voter })
	}
	runSynctestCase(t, "successive replacements keep the quorum", func(t *testing.T) {
		c := newMemCluster(t, 3, quick)
		replace(c, "n1", "n4")
		time.Sleep(replaceAfter / 2)
		if _, ok := c.member("n1"); !ok {
			t.Error("n1 was removed too early")
		}
		c.awaitVoters("n2", "n3", "n4")
		replace(c, "n2", "n5")
		c.awaitVoters("n3", "n4", "n5")
		mustSucceed(t, c.stop("n3"))
		c.submitJob("last")
	})
	runSynctestCase(t, "all nodes restart and the successor leads", func(t *testing.T) {
		c := newMemCluster(t, 3, quick)
		replace(c, "n1", "n4")
		rest := []string{"n2", "n3", "n4"}
		for _, id := range rest {
			mustSucceed(t, c.stop(id))
		}
		for _, id := range rest {
			c.start(id)
		}
		_, err := c.awaitLeader().TransferLeadership(t.Context(), "n4")
		mustSucceed(t, err)
		c.awaitVoters(rest...)
	})
	runSynctestCase(t, "a voter that has returned needs another successor", func(t *testing.T) {
		c := newMemCluster(t, 3, quick)
		replace(c, "n1", "n4")
		c.start("n1")
		time.Sleep(3 * time.Second)
		mustSucceed(t, c.stop("n1"))
		time.Sleep(2 * replaceAfter)
		c.awaitVoters("n1", "n2", "n3", "n4")
	})
	runSynctestCase(t, "one node replaces one voter, even under two leaders", func(t *testing.T) {
		c := newMemCluster(t, 5, quick)
		time.Sleep(5 * time.Second)
		mustSucceed(t, c.stop("n1"))
		replace(c, "n2", "n6")
		c.awaitVoters("n2", "n3", "n4", "n5", "n6")
		_, err := c.awaitLeader().TransferLeadership(t.Context(), "n6")
		mustSucceed(t, err)
		time.Sleep(2 * replaceAfter)
		c.awaitVoters("n2", "n3", "n4", "n5", "n6")
	})
	runSynctestCase(t, "disabled", func(t *testing.T) {
		c := newMemCluster(t, 3, func(cfg *Config) { cfg.deadNodeCleanupAfter = -1 })
		replace(c, "n1", "n4")
		time.Sleep(replaceAfter)
		c.awaitVoters("n1", "n2", "n3", "n4")
	})
}
