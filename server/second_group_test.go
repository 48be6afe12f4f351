package server

import (
	"os"
	"testing"
)

// A node restarts from an old copy of its data directory, and two new nodes join it. They form a
// second group with its own leader, alongside the original cluster. Each group must report the
// other as a conflict, even after the node with the old copy has stopped.
func TestNodesThatJoinedAnOldCopyAreReported(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes, old := c.addNodes(5), newDataDir(t)
	first, members, joiners := nodes[0], nodes[1:3], nodes[3:]
	startChild(t, "node", dataDirEnv+"="+first.dataDir, httpAddrEnv+"="+first.httpAddr).stop()
	if err := os.CopyFS(old, os.DirFS(first.dataDir)); err != nil {
		t.Fatal(err)
	}
	grow := func(others []*testNode) {
		group := append([]*testNode{first}, others...)
		for _, n := range group {
			n.spawn(joinEnvFor(group...))
		}
		c.waitForAgreement(3, group...)
		waitForNodesReady(t, group...)
	}
	grow(members)
	for _, n := range nodes[:3] {
		n.Kill()
	}
	first.dataDir = old
	grow(joiners)
	first.stop()
	joinerID := joiners[0].fetchNodeID()
	for _, n := range members {
		n.spawn(joinEnvFor(nodes...))
	}
	members[0].waitForConflict("node " + joinerID + " at ")
	joiners[0].waitForConflict("node " + members[0].fetchNodeID() + " at ")
}
