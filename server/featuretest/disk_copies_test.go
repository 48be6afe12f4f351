//go:build long

package featuretest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/internal/overload/disk"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// startSmallDiskCluster starts n nodes, each on its own file system of the given size in MiB.
func startSmallDiskCluster(t *testing.T, n, size int) (*testCluster, []*testNode) {
	t.Helper()
	if RaceEnabled {
		t.Skip("encoding hundreds of large payloads takes minutes with the race detector")
	}
	c := newTestCluster(t)
	for range n {
		c.addNodeOnSmallDisk(size)
	}
	nodes := c.nodes
	for _, node := range nodes {
		if n == 1 {
			node.spawn(standalone)
		} else {
			node.spawn(withJoin(nodes...), withBootstrapExpect(n))
		}
	}
	waitForNodesReady(t, nodes...)
	return c, nodes
}

func TestBackupAtLowDiskRestoresOnSameSizeDisks(t *testing.T) {
	const size = 256
	_, source := startSmallDiskCluster(t, 1, size)
	last := slices.Max(source[0].submitUntilDiskLow())
	path := filepath.Join(t.TempDir(), "backup.db")
	written, err := source[0].client.Cluster.Backup(timeoutContext(t), path, nil)
	if err != nil {
		t.Fatalf("backup at the first disk_low: %v", err)
	}
	t.Logf("the backup from a %d MiB disk is %d MiB", size, written.Size>>20)
	source[0].stop()

	for _, via := range []string{"single node", "leader", "follower"} {
		t.Run(via, func(t *testing.T) {
			n := 1
			if via != "single node" {
				n = 3
			}
			c, nodes := startSmallDiskCluster(t, n, size)
			target := nodes[0]
			if n > 1 {
				leader := c.waitForLeader(nodes...)
				target = nodes[slices.IndexFunc(nodes, func(node *testNode) bool { return (node == leader) == (via == "leader") })]
			}
			if _, err := target.client.Cluster.Restore(timeoutContext(t), path, client.RestoreOptions{Unpaused: true}); err != nil {
				t.Fatal(err)
			}
			for _, node := range nodes {
				node.waitForJob(last)
			}
		})
	}
}

func TestStatusExplainsSnapshotThatDoesNotFit(t *testing.T) {
	cluster, nodes := startSmallDiskCluster(t, 3, 128)
	leader := cluster.waitForLeader(nodes...)
	follower := nodes[slices.IndexFunc(nodes, func(n *testNode) bool { return n != leader })]
	followerID := follower.fetchNodeID()
	follower.stop()
	last := slices.Max(leader.submitUntilDiskLow())

	// occupy fills a node's disk until 20 MiB are free. That is enough for the Raft log but not for
	// a snapshot.
	occupy := func(n *testNode) (release func()) {
		free, err := disk.FreeBytes(n.dataDir)
		if err != nil {
			t.Fatal(err)
		}
		path := filepath.Join(filepath.Dir(n.dataDir), "filler")
		if err := os.WriteFile(path, make([]byte, free-20<<20), 0o600); err != nil {
			t.Fatal(err)
		}
		return func() {
			if err := os.Remove(path); err != nil {
				t.Fatal(err)
			}
		}
	}
	reports := func(id, text string) {
		cluster.eventually("cluster status reports that "+text, func() (bool, string) {
			c, err := leader.fetchClusterInfo()
			if err != nil {
				return false, err.Error()
			}
			return slices.ContainsFunc(c.Members, func(m api.Member) bool {
				return m.ID == id && strings.Contains(m.DiskProblem, text)
			}), fmt.Sprintf("%+v", c.Members)
		})
	}
	releaseLeader, releaseFollower := occupy(leader), occupy(follower)
	follower.spawn()
	reports(leader.fetchNodeID(), "a follower cannot catch up")
	releaseLeader()
	reports(followerID, "this node cannot catch up")
	releaseFollower()
	waitForNodesReady(t, follower)
	follower.waitForJob(last)
}
