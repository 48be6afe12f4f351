package featuretest_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server"
	"github.com/orrery-io/orrery/server/simtest"
)

func TestNodeThatLostItsDiskIssuesNewIDs(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, c *simtest.Cluster) {
		submit := func(n *simtest.Node) job.ID {
			return must(n.Client.Submit(t.Context(), api.Submission{Type: "echo"})).ID
		}
		loseDisk := func(n *simtest.Node) {
			n.Crash()
			mustSucceed(t, os.RemoveAll(n.Config.Data))
			n.Start()
		}
		start := func(token string) *simtest.Node {
			n := c.AddNode(func(cfg *server.Config) { cfg.Cluster, cfg.Token, cfg.Insecure = "", token, true })
			n.Overrides.IDsStartAtOne = false
			n.Start()
			return n
		}
		if id := submit(start("")); id != 1 {
			t.Errorf("without a token, the first ID is %d, want 1", id)
		}

		node := start("a-token-that-is-long-enough-for-a-node")
		lost := submit(node)
		backup := filepath.Join(t.TempDir(), "backup.db")
		must(node.Client.Cluster.Backup(t.Context(), backup, nil))

		loseDisk(node)
		if id := submit(node); id == lost {
			t.Errorf("the ID %d was issued twice", id)
		}
		_, err := node.Client.Cluster.Restore(t.Context(), backup, client.RestoreOptions{})
		wantErrorText(t, err, "has already issued IDs")

		// The start of the IDs does not count as an issued ID.
		loseDisk(node)
		if info := must(node.Client.Cluster.Restore(t.Context(), backup, client.RestoreOptions{})); !info.Paused {
			t.Error("the restored cluster is not paused")
		}
		must(node.Client.Jobs.Get(t.Context(), lost))
	})
}
