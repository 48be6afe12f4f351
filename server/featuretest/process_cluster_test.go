package featuretest

import (
	"context"
	"database/sql"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/cluster/keyring"
	"github.com/orrery-io/orrery/internal/testing/processtest"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// testCluster is a set of nodes that run in separate processes and share a cluster key.
type testCluster struct {
	t       testing.TB
	keyFile string
	nodes   []*testNode
}

// testNode is a node of a testCluster. It keeps its data directory and addresses across restarts.
type testNode struct {
	*childProcess
	testCluster           *testCluster
	dataDir               string
	httpAddr, clusterAddr string
	client                *client.Client
}

func newTestCluster(t testing.TB) *testCluster {
	t.Helper()
	testenv.SkipIfShort(t)
	testenv.UseDisk(t)
	return &testCluster{t: t, keyFile: newKeyFile(t)}
}

func newKeyFile(t testing.TB) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(file, []byte(keyring.GenerateKey()+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	return file
}

// addNodes creates n nodes without starting them.
func (t *testCluster) addNodes(n int) []*testNode {
	t.t.Helper()
	for range n {
		t.nodes = append(t.nodes, &testNode{testCluster: t, dataDir: newDataDir(t.t), httpAddr: processtest.FreeAddr(t.t), clusterAddr: processtest.FreeAddr(t.t)})
	}
	return t.nodes[len(t.nodes)-n:]
}

// configure is the option that selects the node's data directory, addresses and key.
func (n *testNode) configure(c *childConfig) {
	c.Data, c.HTTP, c.Cluster, c.ClusterKeyFile = n.dataDir, n.httpAddr, n.clusterAddr, n.testCluster.keyFile
}

// spawn starts the node's process without waiting for it.
func (n *testNode) spawn(options ...option) {
	t := n.testCluster.t
	t.Helper()
	n.client = newClient(t, n.httpAddr)
	n.childProcess = spawnChild(t, append([]option{n.configure}, options...)...)
}

// startStandalone starts the node without a cluster port, and waits until it is ready.
func (n *testNode) startStandalone(options ...option) {
	n.testCluster.t.Helper()
	n.spawn(append(options, standalone)...)
	n.waitReady()
}

// startAgent starts an agent process that connects to this node.
func (n *testNode) startAgent(id string) *childProcess {
	n.t.Helper()
	return startChild(n.t, withRole(agentRole, id, "http://"+n.httpAddr))
}

func (n *testNode) setLease(lease time.Duration) {
	n.t.Helper()
	n.testCluster.eventually("a leader stores the settings", func() (bool, string) {
		_, err := n.client.Settings.Patch(timeoutContext(n.t), client.SettingsChange{Values: map[string]string{"lease": lease.String()}})
		return err == nil, fmt.Sprint(err)
	})
}

func withJoin(nodes ...*testNode) option {
	var addrs []string
	for _, n := range nodes {
		addrs = append(addrs, n.clusterAddr)
	}
	return func(c *childConfig) { c.Join = addrs }
}

// startAndBootstrap starts n identically configured nodes and waits until they have formed a
// cluster.
func (t *testCluster) startAndBootstrap(n int, options ...option) []*testNode {
	t.t.Helper()
	list := t.addNodes(n)
	if options = append(options, withBootstrapExpect(n)); n > 1 {
		options = append(options, withJoin(list...))
	}
	for _, node := range list {
		node.spawn(options...)
	}
	waitForNodesReady(t.t, list...)
	t.waitForAgreement(n, list...)
	return list
}

func waitForNodesReady(t testing.TB, list ...*testNode) {
	t.Helper()
	for _, n := range list {
		n.waitReady()
	}
}

// eventually polls ok until it returns true. On a timeout, it prints the logs of all nodes and
// fails the test with the last state that ok returned.
func (t *testCluster) eventually(description string, ok func() (bool, string)) {
	t.t.Helper()
	t.eventuallyWithin(testTimeout, description, ok)
}

func (t *testCluster) eventuallyWithin(timeout time.Duration, description string, ok func() (bool, string)) {
	t.t.Helper()
	limit := time.After(timeout)
	for {
		good, state := ok()
		if good {
			return
		}
		select {
		case <-time.After(20 * time.Millisecond):
		case <-limit:
			for _, n := range t.nodes {
				if n.childProcess != nil {
					t.t.Logf("node at %s:\n%s", n.httpAddr, n.stderr)
				}
			}
			t.t.Fatalf("timed out waiting for %q; last state: %s", description, state)
		}
	}
}

func (n *testNode) fetchClusterInfo() (*api.ClusterInfo, error) {
	return n.client.Cluster.Get(timeoutContext(n.testCluster.t))
}

// fetchNodeID returns the node's ID. It fails the test if the node does not respond.
func (n *testNode) fetchNodeID() string {
	n.testCluster.t.Helper()
	c, err := n.fetchClusterInfo()
	if err != nil {
		n.testCluster.t.Fatal(err)
	}
	return c.Node
}

// waitForAgreement waits until the nodes report the same cluster ID and leader. Each node must also
// report the given number of live voters.
func (t *testCluster) waitForAgreement(voters int, list ...*testNode) *api.ClusterInfo {
	t.t.Helper()
	var seen *api.ClusterInfo
	t.eventually(fmt.Sprintf("%d voters", voters), func() (bool, string) {
		seen = nil
		for _, n := range list {
			c, err := n.fetchClusterInfo()
			if err != nil {
				return false, err.Error()
			}
			state := fmt.Sprintf("%s sees %+v, members %+v", n.httpAddr, *c, c.Members)
			if len(c.Members) != voters || c.Leader == "" || seen != nil && (c.ClusterID != seen.ClusterID || c.Leader != seen.Leader) {
				return false, state
			}
			for _, m := range c.Members {
				if !m.Voter || !m.Alive {
					return false, state
				}
			}
			seen = c
		}
		return true, ""
	})
	return seen
}

// waitForOutput waits until the node's stderr contains text.
func (n *testNode) waitForOutput(text string) {
	n.testCluster.t.Helper()
	n.testCluster.eventually(n.httpAddr+" logs "+text, func() (bool, string) { return strings.Contains(n.stderr.String(), text), "" })
}

// waitForLeader waits until the nodes agree on a leader, and returns it.
func (t *testCluster) waitForLeader(list ...*testNode) *testNode {
	t.t.Helper()
	c := t.waitForAgreement(len(list), list...)
	for _, n := range list {
		if n.fetchNodeID() == c.Leader {
			return n
		}
	}
	t.t.Fatalf("the leader %s is not among the nodes", c.Leader)
	return nil
}

// waitForJobState waits until this node reports that the job is in one of the states.
func (n *testNode) waitForJobState(id job.ID, states ...job.State) (j *job.Job) {
	n.t.Helper()
	n.testCluster.eventually(fmt.Sprint("job ", id, " is one of ", states), func() (bool, string) {
		var err error
		j, err = n.client.Jobs.Get(timeoutContext(n.t), id)
		return err == nil && slices.Contains(states, j.State), fmt.Sprintf("%+v, %v", j, err)
	})
	return j
}

// checkDatabaseIntegrity runs SQLite's integrity check on the database of a stopped node.
func checkDatabaseIntegrity(t testing.TB, data string) {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(data, "db", "gen-*", "state.db"))
	if err != nil || len(files) != 1 {
		t.Fatalf("want one database, found %v, %v", files, err)
	}
	db, err := sql.Open("sqlite", "file:"+files[0]+"?mode=ro")
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	var result string
	if err := db.QueryRowContext(t.Context(), "PRAGMA integrity_check").Scan(&result); err != nil || result != "ok" {
		t.Fatalf("integrity_check: %s, %v", result, err)
	}
}

// runAgent runs an agent with one handler in the test's process, until the test ends or stop is called.
func runAgent[A, R any](tb testing.TB, cfg agent.Config, jobType string, handler func(context.Context, *agent.Job[A]) (R, error)) (stop func()) {
	tb.Helper()
	cfg.Log = slog.New(slog.DiscardHandler)
	a, err := agent.New(cfg)
	if err != nil {
		tb.Fatal(err)
	}
	agent.Handle(a, jobType, handler)
	var running sync.WaitGroup
	running.Go(func() { _ = a.Run(tb.Context()) })
	stop = func() { _ = a.Close(); running.Wait() }
	tb.Cleanup(stop)
	return stop
}
