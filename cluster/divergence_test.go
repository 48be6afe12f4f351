package cluster

import (
	"database/sql"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/cluster/membership"
	"github.com/orrery-io/orrery/fsm/command"
)

// submitIdempotentJob submits a job with a fixed idempotency key.
func (c *dbCluster) submitIdempotentJob(t *testing.T) {
	t.Helper()
	s := testSpec("0")
	s.IdempotencyKey = "key"
	_, err := c.node(c.awaitLeaderIndex(t)).Propose(t.Context(), command.Item{Command: &command.Submit{Spec: s}})
	mustSucceed(t, err)
}

// verifyThenEditDatabase checks that the replicas are equal, stops node i, runs a SQL statement on
// its database and starts it again.
func (c *dbCluster) verifyThenEditDatabase(t *testing.T, i int, statement string) {
	t.Helper()
	c.verifyReplicasEqual(t)
	c.restartWithEditedDatabase(t, i, statement)
}

// restartWithEditedDatabase is like verifyThenEditDatabase, but does not first check that the
// replicas are equal.
func (c *dbCluster) restartWithEditedDatabase(t *testing.T, i int, statement string) {
	t.Helper()
	c.stop(t, i)
	db, err := sql.Open("sqlite", filepath.Join(c.dataDirs[i], "db", "gen-1", "state.db"))
	mustSucceed(t, err)
	_, err = db.ExecContext(t.Context(), statement)
	mustSucceed(t, errors.Join(err, db.Close()))
	c.start(t, i)
	c.submitJob(t, i, "1")
	time.Sleep(2 * membership.PollInterval) // until the leader sees that the node is back
}

const corruptKeysTableSQL = "DELETE FROM key_changes"

// assertStopsThenResyncs checks that node i stops by itself, and that a restart quarantines its database and
// makes it equal to the other nodes.
func (c *dbCluster) assertStopsThenResyncs(t *testing.T, i int) {
	t.Helper()
	n := c.node(i)
	select {
	case <-n.done:
	case <-time.After(5 * time.Second):
		t.Fatalf("node %d is still running", i)
	}
	n.expectRunError = true
	if err := n.stop(); !errors.Is(err, ErrRestartToResync) || !strings.Contains(err.Error(), "diverged") {
		t.Fatalf("node %d stopped with %v", i, err)
	}
	c.start(t, i)
	c.submitJob(t, i, "2")
	c.verifyReplicasEqual(t)
	if _, err := os.Stat(filepath.Join(c.dataDirs[i], "db", "quarantine-1", "gen-1", "state.db")); err != nil {
		t.Error(err)
	}
	if count, err := c.node(i).logStore.Uint64OrZero(logstore.KeyResyncCount); count != 1 {
		t.Errorf("got resync count %d, %v; want 1", count, err)
	}
	c.assertDivergenceAlarm(t, false)
}

// assertDivergenceAlarm waits long enough for the nodes to raise a divergence alarm. It then checks
// whether each running node has raised the alarm, and compares that with "want". It also fails the
// test if a node has stopped itself.
func (c *dbCluster) assertDivergenceAlarm(t *testing.T, want bool) {
	t.Helper()
	time.Sleep(2 * noMajorityRoundsBeforeAlarm * digestCompareInterval)
	for i := range c.nodes {
		n := c.node(i)
		if n == nil {
			continue
		}
		if n.lifecycle.isClosed() {
			t.Fatalf("node %d stopped: %v", i, n.stop())
		}
		if alarm := n.statusReport().DivergenceAlarm; (alarm != "") != want {
			t.Errorf("node %d has alarm %q, want an alarm: %t", i, alarm, want)
		}
	}
}

func TestDivergence(t *testing.T) {
	t.Parallel()
	for _, isLeader := range []bool{false, true} {
		runSynctestCase(t, fmt.Sprint("the minority resynchronizes, leader=", isLeader), func(t *testing.T) {
			c := newDBCluster(t, 3, 0, nil)
			c.submitIdempotentJob(t)
			bad := (c.awaitLeaderIndex(t) + 1) % 3
			c.verifyThenEditDatabase(t, bad, corruptKeysTableSQL)
			c.assertDivergenceAlarm(t, false)
			if isLeader {
				_, err := c.node(bad).TransferLeadership(t.Context(), string(dbNodeID(bad)))
				mustSucceed(t, err)
			}
			c.submitIdempotentJob(t)
			c.assertStopsThenResyncs(t, bad)
		})
	}
	runSynctestCase(t, "an alarm lasts until a third voter breaks the tie", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		c.submitIdempotentJob(t)
		leader := c.awaitLeaderIndex(t)
		bad, down := (leader+1)%3, (leader+2)%3
		c.verifyThenEditDatabase(t, bad, corruptKeysTableSQL)
		c.stop(t, down)
		c.submitIdempotentJob(t)
		c.assertDivergenceAlarm(t, true)
		c.submitJob(t, bad, "3")
		members, err := c.node(bad).Members(t.Context())
		mustSucceed(t, err)
		if m := members[bad]; !strings.Contains(m.Divergence, "n"+fmt.Sprint(leader+1)+" has") || m.State != "degraded" {
			t.Errorf("got member %+v, want a degraded member with a divergence alarm", m)
		}
		c.start(t, down)
		time.Sleep(15 * time.Second) // wait out Raft's replication backoff
		c.assertStopsThenResyncs(t, bad)
	})
	runSynctestCase(t, "a corrupt node and its copy do not outvote the intact node", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, withShortLog)
		c.submitIdempotentJob(t)
		intact := c.awaitLeaderIndex(t)
		bad, replaced := (intact+1)%3, (intact+2)%3
		c.verifyThenEditDatabase(t, bad, corruptKeysTableSQL)
		_, err := c.node(bad).TransferLeadership(t.Context(), string(dbNodeID(bad)))
		mustSucceed(t, err)
		c.stop(t, replaced)
		mustSucceed(t, os.RemoveAll(filepath.Join(c.dataDirs[replaced], "db")))
		for i := range 5 {
			c.submitJob(t, bad, fmt.Sprint(i))
		}
		time.Sleep(5 * time.Second) // wait until the leader stops retaining log entries for the stopped node
		mustSucceed(t, c.node(bad).raft.Load().Snapshot().Error())
		for range 2 { // the corruption flag must survive a restart
			c.start(t, replaced)
			time.Sleep(15 * time.Second) // wait out Raft's replication backoff
			if alarm := c.node(replaced).statusReport().DivergenceAlarm; !strings.Contains(alarm, "corrupt") {
				t.Fatalf("got alarm %q, want one about a corrupt database", alarm)
			}
			c.stop(t, replaced)
		}
		c.start(t, replaced)
		time.Sleep(15 * time.Second)
		c.submitIdempotentJob(t)
		c.assertDivergenceAlarm(t, true)
	})
	const editCounter = "UPDATE meta SET feed_trimmed = 1" // this edit changes no command's result, so comparing digests misses it; Verify detects it
	runSynctestCase(t, "a leader that verify finds diverged resynchronizes", func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		c.submitIdempotentJob(t)
		c.verifyThenEditDatabase(t, 0, editCounter)
		_, err := c.node(0).TransferLeadership(t.Context(), "n1")
		mustSucceed(t, err)
		v, err := c.node(0).Verify(t.Context())
		if err != nil || !slices.Equal(v.Resyncing, []string{"n1"}) {
			t.Fatalf("Verify returned %+v, %v", v, err)
		}
		c.assertStopsThenResyncs(t, 0)
	})
	// This helper starts a cluster in which the third node has a wrong list of members. That can
	// happen if a node starts from an old copy of a data directory.
	withOtherMembers := func(t *testing.T) *dbCluster {
		t.Helper()
		c := newDBCluster(t, 3, 0, func(i int, cfg *Config) {
			if i == 2 {
				cfg.InitialVoters = []raft.Server{{ID: "n3", Address: "n3"}, {ID: "n9", Address: "n9"}}
			}
		})
		c.submitIdempotentJob(t)
		c.submitJob(t, 2, "0")
		return c
	}
	runSynctestCase(t, "a node with a wrong member list is outvoted by digests", func(t *testing.T) {
		c := withOtherMembers(t)
		c.restartWithEditedDatabase(t, 2, corruptKeysTableSQL)
		c.submitIdempotentJob(t)
		c.assertStopsThenResyncs(t, 2)
	})
	runSynctestCase(t, "a node with a wrong member list is outvoted by verify", func(t *testing.T) {
		c := withOtherMembers(t)
		c.restartWithEditedDatabase(t, 2, editCounter)
		if v, err := c.node(0).Verify(t.Context()); err != nil || !slices.Equal(v.Resyncing, []string{"n3"}) {
			t.Fatalf("Verify returned %+v, %v", v, err)
		}
		c.assertStopsThenResyncs(t, 2)
	})
	runSynctestCase(t, "verify on a node with a wrong member list compares the leader's members", func(t *testing.T) {
		c := withOtherMembers(t)
		c.restartWithEditedDatabase(t, 2, editCounter)
		v, err := c.node(2).Verify(t.Context())
		if err != nil || v.Equal || len(v.Hashes) != 3 || len(v.Missing) > 0 || !slices.Equal(v.Resyncing, []string{"n3"}) {
			t.Fatalf("Verify returned %+v, %v", v, err)
		}
		c.assertStopsThenResyncs(t, 2)
	})
	runSynctestCase(t, "verify raises an alarm without a majority", func(t *testing.T) {
		c := newDBCluster(t, 2, 0, nil)
		c.submitIdempotentJob(t)
		c.verifyThenEditDatabase(t, 0, editCounter)
		if v, err := c.node(1).Verify(t.Context()); err != nil || v.Equal || len(v.Resyncing) > 0 {
			t.Fatalf("Verify returned %+v, %v", v, err)
		}
		c.submitJob(t, 0, "3")
		c.assertDivergenceAlarm(t, true)
	})
	runSynctestCase(t, "a backup taken during an alarm is restored only on request", func(t *testing.T) {
		c := newDBCluster(t, 2, 0, nil)
		c.submitIdempotentJob(t)
		c.verifyThenEditDatabase(t, 0, editCounter)
		_, err := c.node(1).Verify(t.Context())
		mustSucceed(t, err)
		path := filepath.Join(t.TempDir(), "backup.db")
		_, err = c.node(1).Backup(t.Context(), path)
		mustSucceed(t, err)
		follower := c.node(1 - c.awaitLeaderIndex(t))
		if _, err := follower.Restore(t.Context(), path, RestoreOptions{}); err == nil || !strings.Contains(err.Error(), "diverged replicas") {
			t.Fatalf("Restore returned %v, want a rejection", err)
		}
		_, err = follower.Restore(t.Context(), path, RestoreOptions{AllowDiverged: true, Paused: true})
		mustSucceed(t, err)
		c.verifyReplicasEqual(t)
		if info, err := c.node(1).Backup(t.Context(), path); err != nil || info.Diverged {
			t.Errorf("after the alarm, Backup returned %+v, %v; want an unmarked backup", info, err)
		}
	})
	runSynctestCase(t, "no false positive from lag, a foreign backup or a join", func(t *testing.T) {
		other := newDBCluster(t, 1, 0, nil)
		path, _, _ := backUpBetweenSubmissions(t, other)
		other.stop(t, 0)
		c := newDBCluster(t, 3, 1, withShortLog)
		c.submitIdempotentJob(t)
		lagging := (c.awaitLeaderIndex(t) + 1) % 3
		for i := range 20 { // advance the log past the index of the backup
			if i == 10 {
				c.setRaftIsolated(lagging, true)
			}
			c.submitJob(t, c.awaitLeaderIndex(t), fmt.Sprint(i))
		}
		c.assertDivergenceAlarm(t, false)
		if _, err := c.node(c.awaitLeaderIndex(t)).Restore(t.Context(), path, RestoreOptions{AllowIDReuse: true}); err != nil {
			t.Fatal(err)
		}
		c.assertDivergenceAlarm(t, false)
		c.submitIdempotentJob(t)
		c.setRaftIsolated(lagging, false)
		c.addVoter(t, 3)
		c.verifyReplicasEqual(t)
		c.assertDivergenceAlarm(t, false)
	})
}

func TestChecksumComparisonFindsOutvotedNodes(t *testing.T) {
	t.Parallel()
	// Nodes are named a, b, c and so on. The sums field has one character per node: a digit is the
	// node's checksum, "-" means that it did not respond, and "!" means that its rows are
	// inconsistent.
	for _, tt := range []struct{ voters, sums, want string }{
		{"abc", "111", ""},
		{"abc", "112", "c"},
		{"abc", "11!", "c"},
		{"abc", "1-2", ""},
		{"abc", "123", ""},
		{"abc", "!!1", ""},
		{"abc", "1-21", ""}, // a non-voter does not break a tie
		{"abc", "11-2", "d"},
		{"a", "12", ""},
		{"abcd", "1122", ""},
		{"abcde", "112--", ""},
		{"abcde", "11123", "de"},
	} {
		c := checksumComparison{ChecksumByNode: map[string]string{}}
		for i, sum := range strings.Split(tt.sums, "") {
			if sum != "-" {
				c.ChecksumByNode["abcde"[i:i+1]] = strings.ReplaceAll(sum, "!", inconsistentRowsChecksum)
			}
		}
		if got := strings.Join(c.outvotedNodes(strings.Split(tt.voters, "")), ""); got != tt.want {
			t.Errorf("voters %s with checksums %s: got outvoted nodes %q, want %q", tt.voters, tt.sums, got, tt.want)
		}
	}
}
