package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/recovery"
)

// startWipedBootstrapNode stops a three-node cluster, and makes its first node start a second
// cluster with an empty data directory. It returns that node and the stopped nodes.
func startWipedBootstrapNode(c *testCluster) (wiped *testNode, originals []*testNode) {
	c.t.Helper()
	nodes := c.startAndBootstrap(3)
	for _, n := range nodes[1:] {
		n.Kill()
	}
	nodes[0].killAndWipeData()
	nodes[0].spawn(bootstrapExpectEnvFor(1))
	waitForNodesReady(c.t, nodes[0])
	return nodes[0], nodes[1:]
}

// recoverDataDir runs the equivalent of `orrery cluster recover` on dir.
func recoverDataDir(t *testing.T, dir string) {
	t.Helper()
	r, err := recovery.Open(t.Context(), recovery.Config{Data: dir})
	if err != nil {
		t.Fatal(err)
	}
	_, err = r.Run(t.Context())
	if err = errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}
}

// waitForResponse waits until the response to a GET request for path contains text.
func (n *testNode) waitForResponse(path, text string) {
	t := n.testCluster.t
	t.Helper()
	n.testCluster.eventually(path+" returns "+text, func() (bool, string) {
		req, err := http.NewRequestWithContext(timeoutContext(t), http.MethodGet, "http://"+n.httpAddr+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			return false, err.Error()
		}
		defer resp.Body.Close()
		body, _ := io.ReadAll(resp.Body)
		return strings.Contains(string(body), text), string(body)
	})
}

// TestSecondClusterLastsUntilRecovery checks that a node stays in the second_cluster state across
// restarts, until an operator runs a recovery on it. After the recovery, the node must still have
// its data, and must stay ready when the nodes of the original cluster come back.
func TestSecondClusterLastsUntilRecovery(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	wiped, originals := startWipedBootstrapNode(c)
	j, err := wiped.client.Submit(timeoutContext(t), api.Submission{Type: "none"})
	if err != nil {
		t.Fatal(err)
	}
	originals[0].spawn()
	wiped.waitUntilUnready("second_cluster")
	originals[0].Kill()
	wiped.Kill()

	if out := runUntilStartupError(timeoutContext(t), t, dataDirEnv+"="+wiped.dataDir, httpAddrEnv+"="+wiped.httpAddr); !strings.Contains(out, "has started a new cluster") {
		t.Errorf("a start without --cluster printed:\n%s", out)
	}
	wiped.spawn(bootstrapExpectEnvFor(1))
	wiped.waitUntilUnready("stop this node, run `orrery cluster recover` on it and start it again")
	wiped.waitForConflict("has started a new cluster")
	wiped.waitForResponse("/v1/agents/connect", "second_cluster")
	wiped.waitForJob(j.ID)
	backup := filepath.Join(t.TempDir(), "backup.db")
	if _, err := wiped.client.Backup(timeoutContext(t), backup, nil); err != nil {
		t.Fatal(err)
	}
	_, err = wiped.client.Restore(timeoutContext(t), backup, client.RestoreOptions{})
	if e, ok := errors.AsType[*client.Error](err); !ok || e.Code != "second_cluster" {
		t.Errorf("Restore() = %v, want second_cluster", err)
	}

	wiped.stop()
	recoverDataDir(t, wiped.dataDir)
	wiped.spawn(bootstrapExpectEnvFor(1))
	waitForNodesReady(t, wiped)
	for _, n := range originals {
		n.spawn()
	}
	waitForNodesReady(t, originals...)
	wiped.waitForConflict("belongs to another cluster")
	c.eventually("ready", wiped.probeReadyz)
	wiped.waitForJob(j.ID)
	submitToEachAndReadOnAll(t, wiped)
}

func TestSecondClusterSendsItsAgentsElsewhere(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	wiped, originals := startWipedBootstrapNode(c)
	a, err := agent.New(agent.Config{Addrs: []string{"http://" + wiped.httpAddr, "http://" + originals[0].httpAddr}, ID: "a", Slots: 1})
	if err != nil {
		t.Fatal(err)
	}
	agent.Handle(a, "work", func(context.Context, *agent.Job[struct{}]) (string, error) { return "", nil })
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() { ended <- a.Run(ctx) }()
	defer func() {
		stop()
		<-ended
	}()
	wiped.waitForResponse("/v1/agents", `"id":"a"`)
	for _, n := range originals {
		n.spawn()
	}
	waitForNodesReady(t, originals...)
	j, err := originals[0].client.Submit(timeoutContext(t), api.Submission{Type: "work"})
	if err != nil {
		t.Fatal(err)
	}
	c.eventually("the original cluster runs its job", func() (bool, string) {
		got, err := originals[0].client.Get(timeoutContext(t), j.ID)
		return err == nil && got.State == job.Completed, fmt.Sprint(got, err)
	})
}

// Two clusters that both have several members discover each other. Both must report the conflict,
// and both must stay ready. If they stopped instead, a node left over from an old cluster could
// take down a cluster that was rebuilt on the same addresses.
func TestSecondClusterWithSeveralMembersIsOnlyReported(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	wiped, originals := startWipedBootstrapNode(c)
	newcomer := c.addNodes(1)[0]
	newcomer.spawn(joinEnvFor(wiped))
	c.eventually("ready", newcomer.probeReadyz)
	for _, n := range originals {
		n.spawn()
	}
	wiped.waitForResponse("/metrics", "\norrery_cluster_conflicts 2\n")
	originals[0].waitForResponse("/metrics", "\norrery_cluster_conflicts 1\n")
	for _, n := range []*testNode{wiped, originals[0]} {
		n.waitForOutput("cluster conflict")
		n.waitForConflict("belongs to another cluster")
		c.eventually("ready", n.probeReadyz)
	}
}

func TestWipedMajorityPointsToDisasterRecovery(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	for _, n := range nodes[1:] {
		n.killAndWipeData()
	}
	for _, n := range nodes[1:] {
		n.spawn(joinEnvFor(nodes...), bootstrapExpectEnvFor(3))
	}
	for _, n := range nodes[1:] {
		n.waitUntilUnready("orrery cluster recover")
	}
}
