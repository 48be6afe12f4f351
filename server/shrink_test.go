package server

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/sdk/go/client"
)

// removeMember removes the node with the given ID through n, and retries until it succeeds.
func (n *testNode) removeMember(id string) {
	t := n.testCluster.t
	t.Helper()
	isRetry := false
	n.testCluster.eventually("node "+id+" is removed", func() (bool, string) {
		_, err := n.client.RemoveMember(timeoutContext(t), id, false)
		if e, ok := errors.AsType[*client.Error](err); ok && e.Code == "member_not_found" && isRetry {
			return true, "" // an earlier request took effect, although it was not confirmed
		}
		isRetry = true
		return err == nil, fmt.Sprint(err)
	})
}

// The only member of a cluster must keep running when it is contacted by a node that was removed
// before the member joined.
func TestRemovedNodeDoesNotStopAShrunkCluster(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	submitToEachAndReadOnAll(t, nodes...)
	removed, removedID := nodes[2], nodes[2].fetchNodeID()
	removed.Kill()
	nodes[0].removeMember(removedID)
	last := c.addNodes(1)[0]
	last.spawn(joinEnvFor(nodes[0]))
	c.eventually("ready", last.probeReadyz)
	for _, n := range nodes[:2] {
		last.removeMember(n.fetchNodeID())
	}
	removed.spawn(joinEnvFor(last))
	last.waitForConflict("the leader has no record of it")
	last.stop()
	last.spawn()
	c.eventually("ready", last.probeReadyz)
	submitToEachAndReadOnAll(t, last)
}

func TestLeftoverNodeDoesNotStopARebuiltClusterThatShrank(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	rebuilt, originals := startWipedBootstrapNode(c)
	newcomer := c.addNodes(1)[0]
	newcomer.spawn(joinEnvFor(rebuilt))
	c.eventually("ready", newcomer.probeReadyz)
	rebuilt.removeMember(newcomer.fetchNodeID())
	for _, n := range originals {
		n.spawn()
	}
	waitForNodesReady(t, originals...)
	rebuilt.waitForResponse("/metrics", "\norrery_cluster_conflicts 2\n")
	c.eventually("ready", rebuilt.probeReadyz)
	submitToEachAndReadOnAll(t, rebuilt)
}

func TestRemovalWithoutAQuorumAdvisesStartingTheNode(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	pair := c.startAndBootstrap(2)
	id := pair[1].fetchNodeID()
	pair[1].Kill()
	pair[0].waitUntilUnready("no_leader")
	_, err := pair[0].client.RemoveMember(timeoutContext(t), id, true)
	if e, ok := errors.AsType[*client.Error](err); !ok || !strings.Contains(e.Hint, "start the stopped nodes") {
		t.Fatalf("got error %#v, want advice to start the stopped nodes", err)
	}
	pair[1].spawn()
	pair[0].removeMember(id)
	c.eventually("ready", pair[0].probeReadyz)
}
