package cluster

import (
	"testing"
	"testing/synctest"

	"github.com/orrery-io/orrery/api/job"
)

// TestRestoreRejectsUnrelatedBackup issues the cluster's first ID while the leader validates the
// backup, so only the check just before the restore can detect it. The requests go through a
// follower, which must forward the override.
func TestRestoreRejectsUnrelatedBackup(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		path, before, _ := backUpBetweenSubmissions(t, newDBCluster(t, 1, 0, nil))
		var c *dbCluster
		var own []job.ID
		c = newDBCluster(t, 3, 0, func(i int, cfg *Config) {
			cfg.failpoint = func(step string) error {
				if step == "validated" && own == nil {
					own = append(own, c.submitJob(t, i, `"own"`))
				}
				return nil
			}
		})
		leader := c.awaitLeaderIndex(t)
		follower := c.node((leader + 1) % 3)
		_, err := follower.Restore(t.Context(), path, RestoreOptions{})
		c.assertRestoreRejected(t, err, "backup_unrelated", "--allow-id-reuse", own)
		if j, err := c.node(leader).machine.Job(t.Context(), own[0]); err != nil || string(j.Payload) != `"own"` {
			t.Fatalf("after the rejected restore: got %+v, %v; want the cluster's own job", j, err)
		}
		_, err = follower.Restore(t.Context(), path, RestoreOptions{AllowIDReuse: true})
		mustSucceed(t, err)
		c.assertRestored(t, before, nil)
	})
}
