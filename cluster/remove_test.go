package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/internal/peers"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestRemoveMember(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "rejects removals that would lose the quorum", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		caller := c.runningNode("n1")
		assertErrorCode(t, caller.Remove(t.Context(), "n9", false), "member_not_found")
		l := c.awaitLeader().cfg.ID
		rest := withoutID([]string{"n1", "n2", "n3"}, l)
		if err := c.stop(rest[0]); err != nil {
			t.Fatal(err)
		}
		c.awaitMember(rest[0], func(m api.Member) bool { return !m.Alive })
		leader := c.awaitLeader()
		assertErrorCode(t, leader.Remove(t.Context(), rest[1], false), "no_quorum")
		assertErrorCode(t, leader.Remove(t.Context(), l, false), "no_quorum")
		c.awaitVoters("n1", "n2", "n3")
		// The dead node can be removed.
		if err := leader.Remove(t.Context(), rest[0], false); err != nil {
			t.Fatal(err)
		}
		// One of the last two voters can also be removed, even if it is the leader.
		if err := leader.Remove(t.Context(), l, false); err != nil {
			t.Fatal(err)
		}
		<-leader.lifecycle.done
		if err := c.stop(l); !errors.Is(err, ErrRemoved) {
			t.Errorf("Run returned %v, want ErrRemoved", err)
		}
		c.awaitVoters(rest[1])
		assertErrorCode(t, c.runningNode(rest[1]).Remove(t.Context(), rest[1], false), "last_voter")
		assertErrorCode(t, c.runningNode(rest[1]).Remove(t.Context(), rest[1], true), "last_voter")
		c.submitJob("2")
	})

	runSynctestCase(t, "a forced removal is resolved when the quorum returns", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		leader := c.awaitLeader()
		rest := withoutID([]string{"n1", "n2", "n3"}, leader.cfg.ID)
		if err := c.stop(rest[0]); err != nil {
			t.Fatal(err)
		}
		c.awaitMember(rest[0], func(m api.Member) bool { return !m.Alive })
		if err := leader.Remove(t.Context(), rest[1], true); !errors.Is(err, job.ErrOutcomeUnknown) {
			t.Errorf("Remove returned %v, want ErrOutcomeUnknown", err)
		}
		// The removal is either committed or discarded, depending on which node wins the election.
		c.start(rest[0])
		c.submitJob("2")
		time.Sleep(time.Minute)
		_, still := c.member(rest[1])
		err := c.stop(rest[1])
		if still && err != nil || !still && !errors.Is(err, ErrRemoved) {
			t.Errorf("still a member: %v, but Run returned %v", still, err)
		}
	})

	runSynctestCase(t, "a non-voter can be removed at any time", func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		c.submitJob("1")
		c.addNode("n2", func(cfg *Config) { cfg.DiskLevel = lowDiskLevel })
		n := c.start("n2")
		c.awaitMember("n2", func(m api.Member) bool { return m.Applied > 0 })
		if err := n.Remove(t.Context(), "n2", false); err != nil {
			t.Fatal(err)
		}
		<-n.lifecycle.done
		if err := c.stop("n2"); !errors.Is(err, ErrRemoved) {
			t.Errorf("Run returned %v, want ErrRemoved", err)
		}
		c.awaitVoters("n1")
	})

	runSynctestCase(t, "a removal notice from another cluster is rejected", func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		c.submitJob("1")
		_, err := peers.CallJSON[struct{}](t.Context(), memPeers{c, "n9"}, "n1", membership.MethodNotifyRemoved, "OTHER")
		if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != "foreign_cluster" {
			t.Errorf("got %v, want foreign_cluster", err)
		}
		c.submitJob("2")
	})
}

func TestDeadServerCleanup(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "removes a dead non-voter after an hour", func(t *testing.T) {
		testenv.SkipIfShort(t)
		c := newMemCluster(t, 1, nil)
		c.submitJob("1")
		c.addNode("n2", func(cfg *Config) { cfg.DiskLevel = lowDiskLevel })
		c.start("n2")
		c.awaitMember("n2", func(m api.Member) bool { return m.Applied > 0 })
		if err := c.stop("n2"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(59 * time.Minute)
		if _, ok := c.member("n2"); !ok {
			t.Error("the non-voter was removed in less than an hour")
		}
		c.awaitVoters("n1")
	})
}

func TestMembershipChangeIsVisibleToCaller(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "on the node that received the request", func(t *testing.T) {
		c := newMemCluster(t, 5, nil)
		c.submitJob("1")
		for range 3 {
			old := c.awaitLeader().cfg.ID
			caller := c.runningNode(c.otherRunningNodeID(old))
			if err := caller.Remove(t.Context(), old, false); err != nil {
				t.Fatal(err)
			}
			if _, ok := membership.FindServer(caller.Status().Servers, old); ok {
				t.Errorf("%s still lists the removed node %s", caller.cfg.ID, old)
			}
			<-c.runningNode(old).lifecycle.done
			if err := c.stop(old); !errors.Is(err, ErrRemoved) {
				t.Errorf("Run on %s returned %v, want ErrRemoved", old, err)
			}
		}
		to := c.otherRunningNodeID(c.awaitLeader().cfg.ID)
		caller := c.awaitLeader()
		if _, err := caller.TransferLeadership(t.Context(), to); err != nil || caller.Status().Leader != to {
			t.Errorf("TransferLeadership returned %v, and the caller sees leader %s", err, caller.Status().Leader)
		}
	})
}

// otherRunningNodeID returns the ID of a running node other than id.
func (mc *memCluster) otherRunningNodeID(id string) string {
	for _, other := range mc.otherIDs(id) {
		if mc.runningNode(other) != nil {
			return other
		}
	}
	return ""
}

func TestTransferLeadership(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "to a given node or to the most up-to-date node", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		for _, to := range []string{"n1", "n2", "n3", "n3"} {
			got, err := c.runningNode("n2").TransferLeadership(t.Context(), to)
			if err != nil || got != to {
				t.Fatalf("TransferLeadership(%s) = %s, %v", to, got, err)
			}
			c.submitJob(to)
		}
		got, err := c.runningNode("n1").TransferLeadership(t.Context(), "")
		if err != nil || got == "n3" || got == "" {
			t.Errorf("TransferLeadership = %s, %v; want a leader other than n3", got, err)
		}
	})
	runSynctestCase(t, "rejects nodes that cannot become the leader", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		leader := c.awaitLeader()
		c.addNode("n4", func(cfg *Config) { cfg.DiskLevel = lowDiskLevel })
		c.start("n4")
		c.awaitMember("n4", func(m api.Member) bool { return m.Applied > 0 })
		dead := withoutID([]string{"n1", "n2", "n3"}, leader.cfg.ID)[0]
		if err := c.stop(dead); err != nil {
			t.Fatal(err)
		}
		c.awaitMember(dead, func(m api.Member) bool { return !m.Alive })
		for to, code := range map[string]string{"n9": "member_not_found", "n4": "not_a_voter", dead: "member_unreachable"} {
			_, err := leader.TransferLeadership(t.Context(), to)
			assertErrorCode(t, err, code)
		}
		if !leader.IsLeader() {
			t.Error("the leader stepped down after a rejected transfer")
		}
	})
	runSynctestCase(t, "a standalone node has no transfer target", func(t *testing.T) {
		n := startNode(t, Config{})
		n.awaitLeadership(t)
		_, err := n.TransferLeadership(t.Context(), "")
		assertErrorCode(t, err, "no_transfer_target")
		list, err := n.Members(t.Context())
		if err != nil || len(list) != 1 || !list[0].Leader || !list[0].Alive || list[0].Stale {
			t.Errorf("Members = %+v, %v; want only this node, as the leader", list, err)
		}
		assertErrorCode(t, n.Remove(t.Context(), "n1", false), "last_voter")
	})
}
