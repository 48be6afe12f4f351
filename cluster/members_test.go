package cluster

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/schema"
	"github.com/orrery-io/orrery/internal/testing/testenv"
)

func TestMembershipLifecycle(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testMembershipLifecycle)
}

func testMembershipLifecycle(t *testing.T) {
	c := newMemCluster(t, 3, func(cfg *Config) { cfg.deadNodeCleanupAfter = 10 * time.Second })
	c.submitJob("1")

	// Two nodes join at the same time.
	quick := func(cfg *Config) { cfg.deadNodeCleanupAfter = 10 * time.Second }
	c.addNode("n4", quick)
	c.addNode("n5", quick)
	c.start("n4")
	c.start("n5")
	c.awaitVoters("n1", "n2", "n3", "n4", "n5")
	c.submitJob("2")
	c.awaitConvergence("n1", "n2", "n3", "n4", "n5")

	// Remove the leader.
	old := c.awaitLeader()
	caller := c.runningNode("n1")
	if old == caller {
		caller = c.runningNode("n2")
	}
	if err := caller.Remove(t.Context(), old.cfg.ID, false); err != nil {
		t.Fatal(err)
	}
	<-old.lifecycle.done
	if err := c.stop(old.cfg.ID); !errors.Is(err, ErrRemoved) {
		t.Errorf("Run on the removed leader returned %v, want ErrRemoved", err)
	}
	if _, err := New(c.nodeByID(old.cfg.ID).cfg); !errors.Is(err, ErrRemoved) {
		t.Errorf("New on a removed node returned %v, want ErrRemoved", err)
	}
	rest := []string{"n1", "n2", "n3", "n4", "n5"}
	rest = withoutID(rest, old.cfg.ID)
	c.awaitVoters(rest...)
	c.submitJob("3")
	c.awaitConvergence(rest...)

	// Stop two nodes, one after the other. Remove the first. The leader keeps the second, because no
	// node has replaced it.
	l := c.awaitLeader().cfg.ID
	dead := withoutID(rest, l)[0]
	if err := c.stop(dead); err != nil {
		t.Fatal(err)
	}
	mustSucceed(t, c.awaitLeader().Remove(t.Context(), dead, false))
	time.Sleep(2 * time.Second)
	rest = withoutID(rest, dead)
	c.awaitVoters(rest...)
	c.submitJob("4")
	next := withoutID(rest, c.awaitLeader().cfg.ID)[0]
	if err := c.stop(next); err != nil {
		t.Fatal(err)
	}
	time.Sleep(30 * time.Second)
	c.awaitVoters(rest...)

	// Replace the dead node by adding a new node and then removing the old one.
	c.addNode("n6", quick)
	c.start("n6")
	c.awaitMember("n6", func(m api.Member) bool { return m.Voter })
	if err := c.awaitLeader().Remove(t.Context(), next, false); err != nil {
		if e := (&job.Error{}); !errors.As(err, &e) || e.Code != "member_not_found" { // the leader may already have removed the dead node automatically
			t.Fatal(err)
		}
	}
	rest = append(withoutID(rest, next), "n6")
	c.awaitVoters(rest...)
	c.submitJob("5")
	c.awaitConvergence(rest...)

	// Nodes that were removed while offline stop with ErrRemoved when they restart.
	for _, id := range []string{dead, next} {
		n := c.start(id)
		<-n.lifecycle.done
		if err := c.stop(id); !errors.Is(err, ErrRemoved) {
			t.Errorf("Run on %s returned %v, want ErrRemoved", id, err)
		}
		if _, err := New(c.nodeByID(id).cfg); !errors.Is(err, ErrRemoved) {
			t.Errorf("New on %s returned %v, want ErrRemoved", id, err)
		}
	}
}

func withoutID(ids []string, id string) (rest []string) {
	for _, s := range ids {
		if s != id {
			rest = append(rest, s)
		}
	}
	return rest
}

// runSynctestCase runs a subtest in a synctest bubble.
func runSynctestCase(t *testing.T, name string, test func(t *testing.T)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// assertErrorCode checks that err is a *job.Error with the given code, a message and a hint.
func assertErrorCode(t *testing.T, err error, code string) {
	t.Helper()
	e, ok := errors.AsType[*job.Error](err)
	if !ok || e.Code != code {
		t.Errorf("got error %v, want code %s", err, code)
		return
	}
	if e.Hint == "" || e.Message == "" {
		t.Errorf("error %q lacks a message or a hint", e.Message)
	}
	t.Logf("%s; %s", e.Message, e.Hint)
}

func TestMembers(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "every node returns the same list", func(t *testing.T) {
		c := newMemCluster(t, 3, func(cfg *Config) { cfg.IsDraining = func() bool { return cfg.ID == "n2" } })
		c.submitJob("1")
		l := c.awaitLeader().cfg.ID
		c.awaitMember("n3", func(m api.Member) bool { return m.Lag == 0 })
		for _, id := range []string{"n1", "n2", "n3"} {
			list, err := c.runningNode(id).Members(t.Context())
			if err != nil || len(list) != 3 {
				t.Fatalf("Members = %+v, %v; want 3 members", list, err)
			}
			for _, m := range list {
				if m.Leader != (m.ID == l) || !m.Alive || m.LastContact.IsZero() || m.Stale || m.Draining != (m.ID == "n2") || m.HTTP != "http://"+m.ID || m.Address != m.ID+":1" {
					t.Errorf("%s returned an unexpected entry for %s: %+v", id, m.ID, m)
				}
			}
		}
	})
	runSynctestCase(t, "falls back to the local view without a leader", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		for _, id := range []string{"n1", "n2"} {
			if err := c.stop(id); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(5 * time.Second)
		start := time.Now()
		list, err := c.runningNode("n3").Members(t.Context())
		if err != nil || len(list) != 3 {
			t.Fatalf("Members = %+v, %v; want 3 members", list, err)
		}
		if took := time.Since(start); took > 0 {
			t.Errorf("Members took %s, want no wait", took)
		}
		for _, m := range list {
			if !m.Stale || m.Alive != (m.ID == "n3") || m.Leader {
				t.Errorf("%+v", m)
			}
		}
	})
}

func TestMembersWithoutLeader(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "waits only briefly for an election", func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		c.submitJob("1")
		l := c.awaitLeader().cfg.ID
		other := c.runningNode(c.otherRunningNodeID(l))
		if err := c.stop(l); err != nil {
			t.Fatal(err)
		}
		for {
			start := time.Now()
			list, err := other.Members(t.Context())
			if err != nil || len(list) != 3 {
				t.Fatalf("Members = %+v, %v; want 3 members", list, err)
			}
			if took := time.Since(start); took > 500*time.Millisecond {
				t.Errorf("Members took %s, want at most 500ms", took)
			}
			if !list[0].Stale {
				return
			}
		}
	})
	runSynctestCase(t, "returns immediately on a node that has not joined a cluster", func(t *testing.T) {
		c := newMemCluster(t, 0, nil)
		c.addNode("n1", nil)
		n := c.start("n1")
		for range 5 {
			start := time.Now()
			list, err := n.Members(t.Context())
			if err != nil || len(list) != 1 || !list[0].Stale || list[0].ID != "n1" {
				t.Fatalf("Members = %+v, %v; want only n1, marked as stale", list, err)
			}
			if took := time.Since(start); took > 0 {
				t.Errorf("Members took %s, want no wait", took)
			}
			time.Sleep(time.Second)
		}
	})
}

func TestSchemaMigratesWhenAllMembersSupportIt(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "rolling upgrade", func(t *testing.T) {
		delay := testenv.NormalOrLong(4*time.Minute, membership.MigrationDelay)
		cluster := newMemCluster(t, 3, func(cfg *Config) { cfg.migrationDelay = delay })
		cluster.submitJob("1")
		const old = 0 // relative to this build's version
		restart := func(id string, version int) {
			if err := cluster.stop(id); err != nil {
				t.Fatal(err)
			}
			time.Sleep(15 * time.Second)
			cluster.nodeByID(id).cfg.newestSchemaVersion = schema.NewestSupportedVersion + version
			cluster.start(id)
			cluster.submitJob(id)
			cluster.awaitConvergence(id)
		}
		wantOldVersionAfter := func(wait time.Duration, why string) {
			time.Sleep(wait)
			for _, id := range []string{"n1", "n2", "n3"} {
				if v := cluster.runningNode(id).machine.SchemaVersion(); v != schema.NewestSupportedVersion {
					t.Fatalf("%s migrated to schema version %d, although %s", id, v, why)
				}
			}
		}
		restart("n1", old+1)
		restart("n2", old+1)
		restart("n3", old+1)
		wantOldVersionAfter(delay/2, "the delay had not passed")
		restart("n3", old)
		wantOldVersionAfter(time.Minute, "a node was rolled back")
		restart("n3", old+1)
		wantOldVersionAfter(delay-time.Minute, "the rollback had restarted the delay")
		time.Sleep(time.Minute)
		cluster.await("the schema migration", func() bool {
			return cluster.runningNode("n3").machine.SchemaVersion() == schema.NewestSupportedVersion+1
		})
		if c := cluster.logOutput.Count("migrated the schema to a newer version"); c != 1 {
			t.Errorf("the migration was logged %d times, want 1", c)
		}
		// A node on the older version can no longer join.
		cluster.addNode("n4", nil)
		n := cluster.start("n4")
		<-n.lifecycle.done
		if err := cluster.stop("n4"); err == nil || !strings.Contains(err.Error(), "schema version") {
			t.Errorf("Run returned %v, want a schema version error", err)
		}
	})
}
