package cluster

import (
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/fsm/command"
)

// TestVerifyReportsInconsistentRows corrupts a column that the hash does not cover. Verify must
// report the node, which then resynchronizes.
func TestVerifyReportsInconsistentRows(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		c.submitJob(t, 0, "1")
		c.verifyReplicasEqual(t)
		db, err := sql.Open("sqlite", filepath.Join(c.dataDirs[1], "db", "gen-1", "state.db")+"?_pragma=busy_timeout(10000)")
		mustSucceed(t, err)
		_, err = db.ExecContext(t.Context(), "UPDATE jobs SET tags = '|red|'")
		mustSucceed(t, errors.Join(err, db.Close()))
		v, err := c.node(0).Verify(t.Context())
		mustSucceed(t, err)
		if v.Equal || len(v.Hashes) != 2 || len(v.Missing) > 0 || !strings.Contains(v.Inconsistencies["n2"], "column tags") {
			t.Errorf("%+v", v)
		}
		c.assertStopsThenResyncs(t, 1)
	})
}

func TestVerifyReportsAnomalies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newDBCluster(t, 3, 0, nil)
		c.submitJob(t, 0, "1")
		_, err := c.node(0).Propose(t.Context(), command.Item{Command: &command.Submit{}}) // a job with no type
		mustSucceed(t, err)
		v, err := c.node(1).Verify(t.Context())
		mustSucceed(t, err)
		if !v.Equal || len(v.Hashes) != 3 || v.Anomalies == nil || !strings.Contains(fmt.Sprint(v.Anomalies), "/type") {
			t.Fatalf("%+v", v)
		}
		path := filepath.Join(t.TempDir(), "backup.db")
		if info, err := c.node(1).Backup(t.Context(), path); err != nil || info.Anomalies.Count != v.Anomalies.Count {
			t.Fatalf("Backup = %+v, %v; want as many anomalies as Verify found", info, err)
		}
		for _, offset := range []int{1, 0} { // a follower, then the leader
			n, err := c.node((c.awaitLeaderIndex(t)+offset)%3).Restore(t.Context(), path, RestoreOptions{})
			if err != nil || n != v.Anomalies.Count {
				t.Errorf("Restore = %d, %v; want as many anomalies as Verify found", n, err)
			}
		}
		// Wait for the followers to catch up before the test stops the nodes. Otherwise, a follower
		// could stop while the leader is still sending it the snapshot. The in-memory transport
		// cannot abort that transfer, so the leader's shutdown would time out.
		c.submitJob(t, 0, "2")
		c.verifyReplicasEqual(t)
	})
}
