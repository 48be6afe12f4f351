package featuretest_test

import (
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/logstore"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/recovery"
	"github.com/orrery-io/orrery/server/simtest"
)

const damageJobs = "UPDATE jobs SET doc = zeroblob(length(doc))"

// cancelledJob creates a job whose row a node does not read when it starts.
func (c clusterTest) cancelledJob(n *simtest.Node) job.ID {
	c.t.Helper()
	id := c.submit(n)
	succeeds(n.Client.Jobs.Cancel(c.t.Context(), id, ""))(c.t)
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

				p.must(p.Cluster.Restore(t.Context(), backup, client.RestoreOptions{Unpaused: true}))
				p.cleared("node_diverged")
			})
		})
	}
}

func TestRecoveryOfNodeFromFatalEntry(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		n := c.StartStandalone()
		damaged := c.cancelledJob(n)
		c.restartAfterSQL(n, damageJobs)
		kept := c.submit(n)
		_, _ = n.Client.Jobs.Cancel(t.Context(), damaged, "")
		culprit := fmt.Sprintf("%s, job %d", command.KindCancel, damaged)
		wantErrorText(t, n.AwaitExit(), culprit)

		c.dropFatalEntry(n, startupError(n), culprit)
		c.awaitJob(n, kept)
		equal(t, len(succeeds(n.Client.Cluster.Verify(t.Context()))(t).Inconsistencies), 1)
	})
}

func TestRecoveryOfClusterFromFatalEntry(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		nodes := c.Start(3)
		kept := c.submit(nodes[0])
		for _, n := range nodes {
			c.awaitJob(n, kept)
		}
		for _, n := range nodes {
			n.Crash()
		}
		appendEmptyEntry := editingLog(func(file logstore.Backend) error {
			log := succeeds(logstore.New(logstore.Config{Backend: file}))(t)
			last := log.LastPosition()
			return log.StoreLogs([]*raft.Log{{Index: last.Index + 1, Term: last.Term, Type: raft.LogCommand}})
		})
		for _, n := range nodes {
			mustSucceed(t, appendEmptyEntry(n.Config.Data))
			mustSucceed(t, n.Launch())
		}

		// The last node may never find out that the entry was committed.
		time.Sleep(time.Minute)
		first := nodes[slices.IndexFunc(nodes, func(n *simtest.Node) bool { return !n.IsRunning() })]
		others := slices.DeleteFunc(slices.Clone(nodes), func(n *simtest.Node) bool { return n == first })
		for _, n := range others {
			if !n.IsRunning() {
				wantErrorText(t, n.AwaitExit(), "cannot apply log entry")
			}
			c.wipe(n)
		}
		c.dropFatalEntry(first, first.AwaitExit(), "cannot be decoded")
		for _, n := range others {
			n.Start()
			c.awaitJob(n, kept)
		}
	})
}

// dropFatalEntry follows the advice in the error that stopped the node, and starts the node.
func (c clusterTest) dropFatalEntry(n *simtest.Node, exitErr error, culprit string) {
	t := c.t
	index, _ := fsm.FatalEntry(recoverDir(t, n.Config.Data))
	wantErrorText(t, exitErr, fmt.Sprintf("--stop-before %d`", index))
	_, err := recovery.Open(t.Context(), recovery.Config{Data: n.Config.Data, StopBefore: 2})
	wantErrorText(t, err, "already applied")

	r := succeeds(recovery.Open(t.Context(), recovery.Config{Data: n.Config.Data, StopBefore: index}))(t)
	equal(t, r.Dropped.FirstCommands[0], fmt.Sprintf("entry %d: %s", index, culprit))
	done := succeeds(r.Run(t.Context()))(t)
	mustSucceed(t, r.Close())
	oldLog := succeeds(logstore.Open(done.MovedAsidePaths[0]))(t)
	equal(t, succeeds(oldLog.LastIndex())(t), r.LastUsableIndex)
	mustSucceed(t, oldLog.Close())

	n.Start()
	equal(t, succeeds(n.Client.Cluster.Get(t.Context()))(t).Paused, true)
	if id := c.submit(n); id < 1<<34 {
		t.Errorf("got job ID %d, which a dropped entry could have issued", id)
	}
}
