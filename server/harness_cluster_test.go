package server

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// testCluster is nodes in processes of their own, which have the same cluster key.
type testCluster struct {
	t       *testing.T
	keyFile string
	nodes   []*testNode
}

// testNode is one of them, over all its starts.
type testNode struct {
	*childProcess
	testCluster           *testCluster
	dataDir               string
	httpAddr, clusterAddr string // addresses
	client                *client.Client
}

func newTestCluster(t *testing.T) *testCluster {
	t.Helper()
	return &testCluster{t: t, keyFile: newKeyFile(t)}
}

func newKeyFile(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(keyring.GenerateKey()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// addNodes makes n nodes, which are not started.
func (f *testCluster) addNodes(n int) []*testNode {
	f.t.Helper()
	for range n {
		f.nodes = append(f.nodes, &testNode{testCluster: f, dataDir: newDataDir(f.t), httpAddr: freeAddr(f.t), clusterAddr: freeAddr(f.t)})
	}
	return f.nodes[len(f.nodes)-n:]
}

// spawn starts a node with what it is told in the environment, on the addresses it has
// now.
func (v *testNode) spawn(env ...string) {
	v.testCluster.t.Helper()
	v.client = newClient(v.testCluster.t, "http://"+v.httpAddr)
	v.childProcess = spawnChild(v.testCluster.t, "node", slices.Concat([]string{
		dataEnv + "=" + v.dataDir, httpEnv + "=" + v.httpAddr, clusterEnv + "=" + v.clusterAddr, clusterKeyEnv + "=" + v.testCluster.keyFile, logLevelEnv + "=info",
	}, env)...)
}

// mustBeReady waits until all these nodes are.
func mustBeReady(t *testing.T, list ...*testNode) {
	t.Helper()
	for _, v := range list {
		if !v.waitReady() {
			t.FailNow()
		}
	}
}

func joinEnvFor(list ...*testNode) string {
	var addrs []string
	for _, v := range list {
		addrs = append(addrs, v.clusterAddr)
	}
	return joinEnv + "=" + strings.Join(addrs, ",")
}

func bootstrapExpectEnvFor(n int) string { return fmt.Sprintf("%s=%d", bootstrapExpectEnv, n) }

// bootstrap starts n nodes, each with the same command, and waits until they are a cluster.
func (f *testCluster) bootstrap(n int) []*testNode {
	f.t.Helper()
	list := f.addNodes(n)
	for _, v := range list {
		if n == 1 {
			v.spawn(bootstrapExpectEnvFor(n))
		} else {
			v.spawn(joinEnvFor(list...), bootstrapExpectEnvFor(n))
		}
	}
	mustBeReady(f.t, list...)
	f.waitForAgreement(n, list...)
	return list
}

// eventually waits until ok, which is asked again and again.
func (f *testCluster) eventually(description string, ok func() (bool, string)) {
	f.t.Helper()
	limit := time.After(testTimeout)
	for {
		good, state := ok()
		if good {
			return
		}
		select {
		case <-time.After(100 * time.Millisecond):
		case <-limit:
			for _, v := range f.nodes {
				if v.childProcess != nil {
					f.t.Logf("node at %s:\n%s", v.httpAddr, v.stderr)
				}
			}
			f.t.Fatalf("still not: %s; %s", description, state)
		}
	}
}

// status is how a node sees the cluster.
func (v *testNode) status() (*api.ClusterInfo, error) {
	return v.client.Cluster(timeoutContext(v.testCluster.t))
}

// id of the node, which must answer.
func (v *testNode) id() string {
	v.testCluster.t.Helper()
	c, err := v.status()
	if err != nil {
		v.testCluster.t.Fatal(err)
	}
	return c.Node
}

// waitForAgreement waits until these nodes see the same cluster with that many voters, all at
// their addresses and alive, and the same leader.
func (f *testCluster) waitForAgreement(voters int, list ...*testNode) *api.ClusterInfo {
	f.t.Helper()
	var seen *api.ClusterInfo
	f.eventually(fmt.Sprintf("%d voters", voters), func() (bool, string) {
		seen = nil
		for _, v := range list {
			c, err := v.status()
			if err != nil {
				return false, err.Error()
			}
			state := fmt.Sprintf("%s sees %+v, members %+v", v.httpAddr, *c, c.Members)
			if len(c.Members) != voters || c.Leader == "" || seen != nil && (c.ClusterID != seen.ClusterID || c.Leader != seen.Leader) {
				return false, state
			}
			for _, m := range c.Members {
				if !m.Voter || !m.Alive || m.Memory == nil || m.Memory.Limit == 0 {
					return false, state
				}
			}
			if !slices.ContainsFunc(c.Members, func(m api.Member) bool {
				return m.ID == c.Node && m.Address == v.clusterAddr && m.HTTP == "http://"+v.httpAddr
			}) {
				return false, state
			}
			seen = c
		}
		return true, ""
	})
	return seen
}

// submitToEach submits a job to each of the nodes and reads it on all.
func submitToEach(t *testing.T, list ...*testNode) {
	t.Helper()
	for i, v := range list {
		j, err := v.client.Submit(timeoutContext(t), api.Submission{Type: "none", Payload: i})
		if err != nil {
			t.Fatalf("submit to %s: %v", v.httpAddr, err)
		}
		for _, other := range list {
			other.waitForJob(j.ID)
		}
	}
}

// waitForJob waits until the node shows the job.
func (v *testNode) waitForJob(id job.ID) {
	v.testCluster.t.Helper()
	v.testCluster.eventually(fmt.Sprintf("job %d on %s", id, v.httpAddr), func() (bool, string) {
		_, err := v.client.Get(timeoutContext(v.testCluster.t), id)
		return err == nil, fmt.Sprint(err)
	})
}

// waitForOutput waits until the process has said the text.
func (v *testNode) waitForOutput(text string) {
	v.testCluster.t.Helper()
	v.testCluster.eventually(v.httpAddr+" says "+text, func() (bool, string) { return strings.Contains(v.stderr.String(), text), "" })
}

// leader is the one of these nodes that leads now.
func (f *testCluster) leader(list ...*testNode) *testNode {
	f.t.Helper()
	c := f.waitForAgreement(len(list), list...)
	for _, v := range list {
		if v.id() == c.Leader {
			return v
		}
	}
	f.t.Fatalf("no node is the leader %s", c.Leader)
	return nil
}
