package featuretest_test

import (
	"database/sql"
	"errors"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

const damageJobs = "UPDATE jobs SET doc = zeroblob(length(doc))"

// cancelledJob creates a job whose row a node does not read when it starts.
func (c clusterTest) cancelledJob(nodes ...*simtest.Node) job.ID {
	c.t.Helper()
	id := c.submit(nodes[0])
	succeeds(nodes[0].Client.Jobs.Cancel(c.t.Context(), id, ""))(c.t)
	for _, n := range nodes {
		c.awaitJobState(n, id, job.Cancelled)
	}
	return id
}

// restartAfterSQL runs a statement on the node's database while the node is stopped.
func (c clusterTest) restartAfterSQL(n *simtest.Node, statement string) {
	c.t.Helper()
	n.Stop()
	db := succeeds(sql.Open("sqlite", filepath.Join(n.Config.Data, stateDatabasePath)))(c.t)
	_, err := db.ExecContext(c.t.Context(), statement)
	mustSucceed(c.t, errors.Join(err, db.Close()))
	n.Start()
}

func TestHealthOfDamagedDatabase(t *testing.T) {
	t.Parallel()
	for finder, damage := range map[string]string{"read": damageJobs, "backup": damageJobs, "verify": "UPDATE jobs SET id = id + 100"} {
		t.Run(finder, func(t *testing.T) {
			runRecoveryTest(t, func(t *testing.T, c clusterTest) {
				n := c.StartStandalone()
				id := c.cancelledJob(n)
				backup := c.backUp(n)
				c.restartAfterSQL(n, damage)

				switch finder {
				case "read":
					_, _ = n.Client.Jobs.Get(t.Context(), id)
				case "backup":
					_, _ = n.Client.Cluster.Backup(t.Context(), backup+".new", nil)
				case "verify":
					_, _ = n.Client.Cluster.Verify(t.Context())
				}
				p := healthProbe{t, c.Cluster, n.Client}
				p.reported("node_diverged", "found damaged data")

				p.must(p.Cluster.Restore(t.Context(), backup, client.RestoreOptions{}))
				p.cleared("node_diverged")
			})
		})
	}
}
