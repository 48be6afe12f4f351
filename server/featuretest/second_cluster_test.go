package featuretest_test

import (
	"errors"
	"net/http"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// startWipedBootstrapNode stops a three-node cluster, and makes its first node start a second
// cluster with an empty data directory. It returns that node and the stopped nodes.
func startWipedBootstrapNode(c clusterTest) (wiped *simtest.Node, originals []*simtest.Node) {
	c.t.Helper()
	nodes := c.Start(3)
	for _, n := range nodes[1:] {
		n.Crash()
	}
	c.wipe(nodes[0])
	c.launch(nodes[0], withBootstrapExpect(1))
	c.awaitCaughtUp(nodes[0])
	return nodes[0], nodes[1:]
}

// A bootstrap node whose data was wiped cannot find its cluster while the other nodes are down, so
// it forms a second cluster. When the other nodes return, the wiped node must report the conflict
// and reject writes, and its agents must move to the original cluster.
func TestSecondClusterIsReportedAndRejectsWrites(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		nodes := c.Start(3)
		c.checkReplication(nodes...)
		for _, n := range nodes[1:] {
			n.Crash()
		}
		bootstrapNode := nodes[0]
		c.wipe(bootstrapNode)
		c.launch(bootstrapNode, withBootstrapExpect(1))
		bootstrapNode.AwaitReady()
		c.startHoldingAgent(agent.Config{Addrs: []string{bootstrapNode.URL(), nodes[1].URL()}}, nil)
		for _, n := range nodes[1:] {
			c.launch(n)
		}
		c.awaitUnready(bootstrapNode, "second_cluster")
		newRawClient(t, c.Cluster, bootstrapNode).want(http.MethodPost, "/v1/jobs", `{"type":"none"}`, http.StatusServiceUnavailable, "second_cluster")
		for _, n := range nodes {
			c.awaitConflict(n, "belongs to another cluster")
		}
		c.awaitCaughtUp(nodes[1:]...)
		held := succeeds(nodes[1].Client.Submit(t.Context(), api.Submission{Type: "hold"}))(t)
		c.awaitJobState(nodes[1], held.ID, job.Running)

		// The accidental second cluster must reject a new node. With a second member, that cluster
		// would accept writes again.
		newcomer := c.AddNode()
		c.launch(newcomer, withJoin(bootstrapNode))
		c.awaitLog(newcomer, "this node has started a new cluster")
		c.awaitUnready(newcomer, "rejected the join request and reported: this node has started a new cluster")
		c.awaitUnready(bootstrapNode, "second_cluster")
		newcomer.Crash()

		// Follow the advice in the message: wipe the node and let it join the cluster.
		c.wipe(bootstrapNode)
		c.launch(bootstrapNode, withJoin(nodes[1]))
		c.awaitReadyz(bootstrapNode)
		c.awaitAgreement(nodes...)
		c.awaitJob(bootstrapNode, 1)
	})
}

// TestSecondClusterLastsUntilRecovery checks that a node stays in the second_cluster state across
// restarts, until an operator runs a recovery on it. After the recovery, the node must still have
// its data, and must stay ready when the nodes of the original cluster come back.
func TestSecondClusterLastsUntilRecovery(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		wiped, originals := startWipedBootstrapNode(c)
		id := c.submit(wiped)
		c.launch(originals[0])
		c.awaitUnready(wiped, "second_cluster")
		originals[0].Crash()
		wiped.Crash()

		setFlags(wiped, withoutClusterPort)
		wantErrorText(t, startupError(wiped), "has started a new cluster")
		c.launch(wiped, withBootstrapExpect(1))
		c.awaitUnready(wiped, "stop this node, run `orrery cluster recover` on it, start it again and run `orrery cluster resume`")
		c.awaitConflict(wiped, "has started a new cluster")
		c.awaitGet(wiped, "/v1/agents/connect", http.StatusServiceUnavailable, "second_cluster")
		c.awaitJob(wiped, id)
		_, err := wiped.Client.Cluster.Restore(t.Context(), c.backUp(wiped), client.RestoreOptions{Unpaused: true})
		if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != "second_cluster" {
			t.Errorf("Restore() = %v, want second_cluster", err)
		}

		wiped.Stop()
		mustSucceed(t, recoverDir(t, wiped.Config.Data))
		c.launch(wiped, withBootstrapExpect(1))
		wiped.AwaitReady()
		for _, n := range originals {
			c.launch(n)
		}
		c.awaitCaughtUp(originals...)
		c.awaitConflict(wiped, "belongs to another cluster")
		c.awaitReadyz(wiped)
		c.awaitJob(wiped, id)
		c.checkReplication(wiped)
	})
}

// Two clusters that both have several members discover each other. Both must report the conflict,
// and both must stay ready. If they stopped instead, a node left over from an old cluster could
// take down a cluster that was rebuilt on the same addresses.
func TestSecondClusterWithSeveralMembersIsOnlyReported(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		wiped, originals := startWipedBootstrapNode(c)
		newcomer := c.AddNode()
		c.launch(newcomer, withJoin(wiped))
		c.awaitReadyz(newcomer)
		for _, n := range originals {
			c.launch(n)
		}
		c.awaitGet(wiped, "/metrics", http.StatusOK, "\norrery_cluster_conflicts 2\n")
		c.awaitGet(originals[0], "/metrics", http.StatusOK, "\norrery_cluster_conflicts 1\n")
		for _, n := range []*simtest.Node{wiped, originals[0]} {
			c.awaitLog(n, "cluster conflict")
			c.awaitConflict(n, "belongs to another cluster")
			c.awaitReadyz(n)
		}
	})
}

func TestWipedMajorityPointsToDisasterRecovery(t *testing.T) {
	runRecoveryTest(t, func(t *testing.T, c clusterTest) {
		nodes := c.Start(testenv.NormalOrLong(2, 3))
		for _, n := range nodes[1:] {
			c.wipe(n)
		}
		for _, n := range nodes[1:] {
			c.launch(n, withJoin(nodes...), withBootstrapExpect(len(nodes)))
		}
		for _, n := range nodes[1:] {
			c.awaitUnready(n, "orrery cluster recover")
		}
	})
}
