package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/processtest"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/client"
)

func TestClusterBootstrap(t *testing.T) {
	t.Parallel()
	for _, n := range []int{1, 3, 5} {
		t.Run(fmt.Sprint(n), func(t *testing.T) {
			t.Parallel()
			if n > 3 {
				testenv.RequireLong(t, "starts five nodes twice")
			}
			c := newTestCluster(t)
			list := c.addNodes(n)
			for i, node := range list {
				env := []string{bootstrapExpectEnvFor(n)}
				if i > 0 {
					env = append(env, joinEnvFor(list[0])) // joining the first node is enough to discover the others
				}
				node.spawn(env...)
			}
			waitForNodesReady(t, list...)
			c.waitForAgreement(n, list...)
			submitToEachAndReadOnAll(t, list...)
			for _, node := range list {
				node.stop()
			}
			// Existing members restart without any join addresses.
			for _, node := range list {
				node.spawn()
			}
			waitForNodesReady(t, list...)
			c.waitForAgreement(n, list...)
			submitToEachAndReadOnAll(t, list...)
		})
	}
}

// TestNodesKilledDuringBootstrap kills nodes at random points during bootstrap. All nodes must end
// up in a single cluster.
func TestNodesKilledDuringBootstrap(t *testing.T) {
	t.Parallel()
	for round := range testenv.NormalOrLong(1, 4) {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			seed := rand.Uint64()
			t.Logf("seed %d", seed)
			rng := rand.New(rand.NewPCG(seed, 0))
			c := newTestCluster(t)
			list := c.addNodes(3)
			start := func(n *testNode) { n.spawn(joinEnvFor(list...), bootstrapExpectEnvFor(3)) }
			for _, n := range list {
				start(n)
			}
			for range 8 {
				time.Sleep(time.Duration(rng.IntN(600)) * time.Millisecond)
				n := list[rng.IntN(len(list))]
				n.Kill()
				start(n)
			}
			waitForNodesReady(t, list...)
			c.waitForAgreement(3, list...)
			submitToEachAndReadOnAll(t, list...)
		})
	}
}

func TestKilledNodeRejoinsAtNewAddress(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	list := c.startAndBootstrap(3)
	submitToEachAndReadOnAll(t, list...)
	for _, n := range list { // restart every node, including the leader
		n.Kill()
		n.httpAddr, n.clusterAddr = processtest.FreeAddr(t), processtest.FreeAddr(t)
		n.spawn()
		waitForNodesReady(t, n)
		c.waitForAgreement(3, list...)
		submitToEachAndReadOnAll(t, list...)
	}
}

func TestFourthNodeJoins(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	list := c.startAndBootstrap(3)
	submitToEachAndReadOnAll(t, list...)
	fourth := c.addNodes(1)[0]
	fourth.spawn(joinEnvFor(list[1]))
	waitForNodesReady(t, fourth)
	list = append(list, fourth)
	c.waitForAgreement(4, list...)
	submitToEachAndReadOnAll(t, list...)
}

func TestNodeIsRemovedAndReplaced(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	list := c.startAndBootstrap(3)
	submitToEachAndReadOnAll(t, list...)
	gone := list[2]
	id := gone.fetchNodeID()
	gone.Kill()
	unknown := false
	c.eventually("removed", func() (bool, string) {
		_, err := list[0].client.RemoveMember(timeoutContext(t), id, false)
		e, ok := errors.AsType[*client.Error](err)
		switch {
		case err == nil || unknown && ok && e.Code == "member_not_found":
			return true, ""
		case ok && e.Code == job.ErrOutcomeUnknown.Code: // can happen if the killed node was the leader
			unknown = true
			return false, err.Error()
		}
		t.Fatal(err)
		return false, ""
	})
	c.waitForAgreement(2, list[:2]...)
	fresh := c.addNodes(1)[0]
	fresh.spawn(joinEnvFor(list[:2]...))
	waitForNodesReady(t, fresh)
	now := []*testNode{list[0], list[1], fresh}
	c.waitForAgreement(3, now...)
	submitToEachAndReadOnAll(t, now...)

	// The removed node must not be able to rejoin.
	gone.spawn(joinEnvFor(list[:2]...))
	select {
	case <-gone.Exited:
	case <-time.After(testTimeout):
		t.Fatalf("the removed node is still running:\n%s", gone.stderr)
	}
	if text := gone.stderr.String(); gone.childProcess.ExitErr == nil || !strings.Contains(text, "removed") {
		t.Errorf("the removed node did not fail with an error about its removal:\n%s", text)
	}
	c.waitForAgreement(3, now...)
}

// TestOutdatedDatabaseIsNeverServed starts a node with a database that is too old for the node's
// Raft log. The node must fetch a new database without ever serving reads from the old one.
func TestOutdatedDatabaseIsNeverServed(t *testing.T) {
	t.Parallel()
	cluster := newTestCluster(t)
	list := cluster.startAndBootstrap(3)
	submitToEachAndReadOnAll(t, list...)
	stale, db := list[2], filepath.Join(list[2].dataDir, "db")
	stale.stop()
	old := filepath.Join(t.TempDir(), "db")
	if err := os.CopyFS(old, os.DirFS(db)); err != nil {
		t.Fatal(err)
	}
	stale.spawn()
	waitForNodesReady(t, stale)
	submitToEachAndReadOnAll(t, list...)
	stale.stop()
	if err := errors.Join(os.RemoveAll(db), os.CopyFS(db, os.DirFS(old))); err != nil {
		t.Fatal(err)
	}
	stale.spawn()
	minIndex := uint64(0)
	cluster.eventually("the node has restored its database", func() (bool, string) {
		// Poll in a tight loop, because the eventually helper polls too slowly to catch a brief
		// stale response.
		for end := time.Now().Add(time.Second); time.Now().Before(end); {
			c, err := fetchClusterInfoOnce(t, stale)
			if err != nil {
				continue
			}
			if c.Applied < minIndex {
				t.Errorf("the applied index went back from %d to %d", minIndex, c.Applied)
			}
			minIndex = c.Applied
		}
		return strings.Contains(stale.stderr.String(), "has recovered its lost log entries"), ""
	})
	waitForNodesReady(t, stale)
	cluster.waitForAgreement(3, list...)
	submitToEachAndReadOnAll(t, list...)
}

// fetchClusterInfoOnce requests GET /v1/cluster from a node, without retries.
func fetchClusterInfoOnce(t *testing.T, n *testNode) (*api.ClusterInfo, error) {
	t.Helper()
	req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+n.httpAddr+"/v1/cluster", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	c := new(api.ClusterInfo)
	return c, json.NewDecoder(resp.Body).Decode(c)
}

func TestStandaloneNodeGrowsIntoCluster(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	first := c.addNodes(1)[0]
	// The node first runs standalone, without a cluster port.
	first.spawn(clusterAddrEnv+"=", clusterKeyFileEnv+"=")
	waitForNodesReady(t, first)
	j, err := first.client.Submit(timeoutContext(t), api.Submission{Type: "none", Payload: "alone"})
	if err != nil {
		t.Fatal(err)
	}
	first.stop()
	first.spawn(bootstrapExpectEnvFor(1))
	waitForNodesReady(t, first)
	second := c.addNodes(1)[0]
	second.spawn(joinEnvFor(first))
	waitForNodesReady(t, second)
	c.waitForAgreement(2, first, second)
	second.waitForJob(j.ID)
	submitToEachAndReadOnAll(t, first, second)

	// The first node is now one of two voters, so it must refuse to start as a standalone node.
	first.stop()
	if text := runUntilStartupError(timeoutContext(t), t, dataDirEnv+"="+first.dataDir, httpAddrEnv+"="+first.httpAddr); !strings.Contains(text, "--cluster") {
		t.Errorf("the error of a member without a cluster port does not mention --cluster:\n%s", text)
	}
}

func TestForeignNodesAreRejected(t *testing.T) {
	t.Parallel()
	f := newTestCluster(t)
	list := f.startAndBootstrap(1)
	t.Run("different cluster key", func(t *testing.T) {
		g := &testCluster{t: t, keyFile: newKeyFile(t)}
		n := g.addNodes(1)[0]
		n.spawn(joinEnvFor(list[0]))
		n.waitForOutput("cluster key")
	})
	t.Run("different cluster", func(t *testing.T) {
		g := &testCluster{t: t, keyFile: f.keyFile}
		n := g.startAndBootstrap(1)[0]
		n.stop()
		n.spawn(joinEnvFor(list[0]))
		waitForNodesReady(t, n)
		n.waitForOutput("belongs to another cluster")
		g.waitForAgreement(1, n)
		submitToEachAndReadOnAll(t, n)
	})
	f.waitForAgreement(1, list...)
	submitToEachAndReadOnAll(t, list...)
}

func TestSplitGroupsDoNotBootstrap(t *testing.T) {
	t.Parallel()
	cluster := newTestCluster(t)
	four := cluster.addNodes(4)
	for i := range four {
		four[i].spawn(joinEnvFor(four[i^1]), bootstrapExpectEnvFor(3)) // two pairs that are unaware of each other
	}
	for _, n := range four {
		n.waitForOutput("waiting for 3 nodes to form the cluster, found 2")
	}
	for _, n := range four {
		if c, err := n.fetchClusterInfo(); err == nil && (c.ClusterID != "" || len(c.Servers) > 0) {
			t.Errorf("a pair of nodes bootstrapped a cluster: %+v", c)
		}
	}
	// Connect the two pairs, so that all four nodes discover each other.
	four[0].Kill()
	four[0].spawn(joinEnvFor(four[1], four[2]), bootstrapExpectEnvFor(3))
	waitForNodesReady(t, four...)
	cluster.waitForAgreement(4, four...)
	submitToEachAndReadOnAll(t, four...)
}
