package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/processtest"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/server/recovery"
)

// probeReadyz returns the node's response to GET /readyz, and whether it is ready.
func (n *testNode) probeReadyz() (bool, string) {
	req, err := http.NewRequestWithContext(timeoutContext(n.testCluster.t), http.MethodGet, "http://"+n.httpAddr+"/readyz", nil)
	if err != nil {
		n.testCluster.t.Fatal(err)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return false, err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return resp.StatusCode == http.StatusOK, string(body)
}

// waitUntilUnready waits until /readyz fails with a response that contains the given text.
func (n *testNode) waitUntilUnready(text string) {
	n.testCluster.t.Helper()
	n.testCluster.eventually("/readyz reports "+text, func() (bool, string) {
		ready, body := n.probeReadyz()
		return !ready && strings.Contains(body, text), body
	})
}

// waitForConflict waits until the node's cluster status has a conflict that contains text.
func (n *testNode) waitForConflict(text string) {
	n.testCluster.t.Helper()
	n.testCluster.eventually("the status reports "+text, func() (bool, string) {
		c, err := n.fetchClusterInfo()
		if err != nil {
			return false, err.Error()
		}
		return slices.ContainsFunc(c.Members, func(m api.Member) bool {
			return m.State == "degraded" && strings.Contains(strings.Join(m.Conflicts, "\n"), text)
		}), fmt.Sprintf("%+v", c.Members)
	})
}

// killAndWipeData kills the node and gives it an empty data directory.
func (n *testNode) killAndWipeData() {
	n.Kill()
	n.dataDir = newDataDir(n.testCluster.t)
}

// submitContinuously keeps submitting jobs to any of the nodes until the returned stop function is
// called. That function returns the payload of each acknowledged job.
func submitContinuously(t *testing.T, nodes []*testNode) (stop func() map[job.ID]int) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	var mu sync.Mutex
	var submitters sync.WaitGroup
	acked := map[job.ID]int{}
	for i, node := range nodes {
		c := newClient(t, "http://"+node.httpAddr)
		submitters.Go(func() {
			for n := i; ctx.Err() == nil; n += len(nodes) {
				if j, err := c.Submit(ctx, api.Submission{Type: "none", Payload: n}); err == nil {
					mu.Lock()
					if other, ok := acked[j.ID]; ok {
						t.Errorf("ID %d was issued for payloads %d and %d", j.ID, other, n)
					}
					acked[j.ID] = n
					mu.Unlock()
				}
				time.Sleep(50 * time.Millisecond)
			}
		})
	}
	stop = func() map[job.ID]int {
		cancel()
		submitters.Wait()
		return acked
	}
	t.Cleanup(func() { stop() })
	return stop
}

// TestRollingReplacement replaces the disk of each node in turn while the cluster is under load.
// Each node restarts with unchanged flags, and the test moves on to the next node as soon as
// /readyz succeeds. The test is repeated for each way of starting a cluster.
func TestRollingReplacement(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name string
		long bool
		// flags returns the environment variables that configure node i. It may also prepare the
		// node's data directory for the first start.
		flags func(nodes []*testNode, i int) []string
	}{
		{"bootstrap three", true, func(nodes []*testNode, _ int) []string {
			return []string{bootstrapExpectEnvFor(3), joinEnvFor(nodes...)}
		}},
		{"grow a single node", true, func(nodes []*testNode, i int) []string {
			if i == 0 {
				startChild(nodes[0].testCluster.t, "node", dataDirEnv+"="+nodes[0].dataDir, httpAddrEnv+"="+nodes[0].httpAddr).stop()
			}
			return []string{joinEnvFor(nodes...)}
		}},
		{"bootstrap one", false, func(nodes []*testNode, i int) []string {
			if i == 0 {
				return []string{bootstrapExpectEnvFor(1)}
			}
			return []string{joinEnvFor(nodes[0])}
		}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			if tt.long {
				testenv.RequireLong(t, "replaces three nodes")
			}
			c := newTestCluster(t)
			nodes := c.addNodes(3)
			var flags [][]string
			for i, node := range nodes {
				flags = append(flags, tt.flags(nodes, i))
				node.spawn(flags[i]...)
			}
			for _, node := range nodes {
				c.eventually("ready", node.probeReadyz)
			}
			before := c.waitForAgreement(3, nodes...)
			stop := submitContinuously(t, nodes)
			for i, node := range nodes {
				node.killAndWipeData()
				node.spawn(flags[i]...)
				c.eventually("ready after the replacement", node.probeReadyz)
			}
			acked := stop()
			if after := c.waitForAgreement(3, nodes...); after.ClusterID != before.ClusterID {
				t.Errorf("the cluster ID changed from %s to %s", before.ClusterID, after.ClusterID)
			}
			if len(acked) == 0 {
				t.Fatal("no job was acknowledged")
			}
			for id, n := range acked {
				if j, err := nodes[0].client.Get(timeoutContext(t), id); err != nil || string(j.Payload) != fmt.Sprint(n) {
					t.Fatalf("job %d with payload %d: got %+v, %v", id, n, j, err)
				}
			}
		})
	}
}

// A new node replaces an old node, but at a different address. The cluster therefore cannot remove
// the old node automatically. The new node must not report that it is ready until the operator has
// removed the old node.
func TestReplacementAtNewAddressWaitsForRemoval(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	n, old := nodes[2], nodes[2].fetchNodeID()
	n.killAndWipeData()
	n.clusterAddr = processtest.FreeAddr(t)
	n.spawn(joinEnvFor(nodes[0]))
	n.waitUntilUnready("orrery cluster remove " + old)

	// Restart the new node and an established member. The established member must become ready
	// again. The new node must stay unready until the old ID is removed.
	for _, restarted := range []*testNode{n, nodes[0]} {
		restarted.stop()
		restarted.spawn(joinEnvFor(nodes[1]))
		waitForNodesReady(t, restarted)
	}
	c.eventually("the established member is ready", nodes[0].probeReadyz)
	n.waitUntilUnready("orrery cluster remove " + old)

	if _, err := n.client.RemoveMember(timeoutContext(t), old, false); err != nil {
		t.Fatal(err)
	}
	c.eventually("ready", n.probeReadyz)
	c.waitForAgreement(3, nodes...)
}

// A bootstrap node whose data was wiped cannot find its cluster while the other nodes are down, so
// it forms a second cluster. When the other nodes return, the wiped node must report the conflict
// and reject writes.
func TestSecondClusterIsReportedAndRejectsWrites(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	submitToEachAndReadOnAll(t, nodes...)
	for _, n := range nodes[1:] {
		n.Kill()
	}
	bootstrapNode := nodes[0]
	bootstrapNode.killAndWipeData()
	bootstrapNode.spawn(bootstrapExpectEnvFor(1))
	waitForNodesReady(t, bootstrapNode)
	for _, n := range nodes[1:] {
		n.spawn()
	}
	bootstrapNode.waitUntilUnready("second_cluster")
	req, err := http.NewRequestWithContext(timeoutContext(t), http.MethodPost, "http://"+bootstrapNode.httpAddr+"/v1/jobs", strings.NewReader(`{"type":"none"}`))
	if err != nil {
		t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	if _ = resp.Body.Close(); resp.StatusCode != http.StatusServiceUnavailable {
		t.Errorf("a submission to the second cluster got %s", resp.Status)
	}
	for _, n := range nodes {
		n.waitForConflict("belongs to another cluster")
	}

	// The accidental second cluster must reject a new node. With a second member, that cluster
	// would accept writes again.
	newcomer := c.addNodes(1)[0]
	newcomer.spawn(joinEnvFor(bootstrapNode))
	newcomer.waitForOutput("this node has started a new cluster")
	newcomer.waitUntilUnready("rejected the join request and reported: this node has started a new cluster")
	bootstrapNode.waitUntilUnready("second_cluster")
	newcomer.Kill()

	// Follow the advice in the message: wipe the node and let it join the cluster.
	bootstrapNode.killAndWipeData()
	bootstrapNode.spawn(joinEnvFor(nodes[1]))
	c.eventually("ready", bootstrapNode.probeReadyz)
	c.waitForAgreement(3, nodes...)
	bootstrapNode.waitForJob(1)
}

func TestClonedDataDirectory(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	original, clone := nodes[0], c.addNodes(1)[0]
	id := original.fetchNodeID()
	original.stop()
	if err := os.CopyFS(clone.dataDir, os.DirFS(original.dataDir)); err != nil {
		t.Fatal(err)
	}
	original.spawn()
	waitForNodesReady(t, original)
	c.waitForAgreement(3, nodes...)

	clone.spawn()
	nodes[1].waitForConflict("duplicate node ID " + id)
	clone.waitForOutput("this data directory is a copy")
	<-clone.Exited
	c.waitForAgreement(3, nodes...)
	submitToEachAndReadOnAll(t, nodes...)

	// Stop the original node. The clone must still refuse to start, because it lacks log entries
	// that the original has acknowledged.
	original.stop()
	clone.spawn()
	clone.waitForOutput("this data directory is a copy")
	<-clone.Exited
	original.spawn()

	// Follow the advice in the message: wipe the clone and let it join as a new node.
	clone.killAndWipeData()
	clone.spawn(joinEnvFor(nodes...))
	c.waitForAgreement(4, c.nodes...)
}

// An operator may try to grow a one-node cluster by cloning the machine. This must be detected,
// because otherwise each clone would lead its own cluster.
func TestCloneOfSingleNode(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.addNodes(2)
	original, clone := nodes[0], nodes[1]
	startChild(t, "node", dataDirEnv+"="+original.dataDir, httpAddrEnv+"="+original.httpAddr).stop()
	if err := os.CopyFS(clone.dataDir, os.DirFS(original.dataDir)); err != nil {
		t.Fatal(err)
	}
	original.spawn(joinEnvFor(nodes...))
	c.eventually("ready", original.probeReadyz)
	clone.spawn(joinEnvFor(nodes...))
	clone.waitForOutput("this data directory is a copy")
	<-clone.Exited
	original.waitForConflict("duplicate node ID")

	// Follow the advice in the message: wipe the clone and let it join as a new node.
	clone.killAndWipeData()
	clone.spawn(joinEnvFor(nodes...))
	c.waitForAgreement(2, nodes...)
}

// This test rolls one node's data directory back to an old copy. That node and a lagging node then
// elect a leader that lacks committed entries. The third node still has those entries. It must keep
// them and report the problem.
func TestRolledBackMajority(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.startAndBootstrap(3)
	rolledBack, lagging, intact := nodes[0], nodes[1], nodes[2]
	rolledBack.stop()
	old := newDataDir(t)
	if err := os.CopyFS(old, os.DirFS(rolledBack.dataDir)); err != nil {
		t.Fatal(err)
	}
	lagging.stop()
	rolledBack.spawn()
	waitForNodesReady(t, rolledBack)
	var last job.ID
	for range 20 {
		j, err := intact.client.Submit(timeoutContext(t), api.Submission{Type: "none"})
		if err != nil {
			t.Fatal(err)
		}
		last = j.ID
	}
	intact.waitForJob(last)
	rolledBack.Kill()
	lost, err := intact.fetchClusterInfo()
	if err != nil {
		t.Fatal(err)
	}
	intact.stop()
	rolledBack.dataDir = old
	rolledBack.spawn()
	lagging.spawn()
	waitForNodesReady(t, rolledBack, lagging)
	// Move the two running nodes to a later term than the stopped, intact node, and then commit a
	// job in that term. The test expects the intact node to exit when it restarts. If all three
	// nodes were in the same term, the intact node could win an election with its longer log, and
	// the other two would exit instead.
	c.eventually("a term after that of the lost entries", func() (bool, string) {
		info, err := lagging.fetchClusterInfo()
		if err == nil && info.Term > lost.Term {
			return true, ""
		} else if err == nil {
			_, err = lagging.client.TransferLeadership(timeoutContext(t), "")
		}
		return false, fmt.Sprint(err)
	})
	if _, err := lagging.client.Submit(timeoutContext(t), api.Submission{Type: "none"}); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		intact.spawn()
		select {
		case <-intact.Exited:
		case <-time.After(testTimeout):
		}
		if !strings.Contains(intact.stderr.String(), "committed changes that the current leader lacks") {
			t.Fatalf("the node with the lost entries logged:\n%s", intact.stderr)
		}
	}

	// Follow the advice in the message: stop the other nodes and recover from the intact node.
	rolledBack.stop()
	lagging.stop()
	r, err := recovery.Open(t.Context(), recovery.Config{Data: intact.dataDir})
	if err != nil {
		t.Fatal(err)
	}
	_, err = r.Run(t.Context())
	if err = errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}
	intact.spawn()
	intact.waitForJob(last)
}

// A new member that loses its data directory must be advised to rejoin. It must not be advised to
// restore its rescue backup, because that would roll back the whole cluster.
func TestNewMemberThatLosesItsDirectoryIsToldToRejoin(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	nodes := c.addNodes(3)
	for _, n := range nodes {
		n.spawn(joinEnvFor(nodes...), bootstrapExpectEnvFor(3))
	}
	waitForNodesReady(t, nodes...)
	n := nodes[2]
	if err := os.Rename(n.dataDir, n.dataDir+".moved"); err != nil {
		t.Fatal(err)
	}
	n.waitForOutput("provided that a majority of the nodes still have their data")
	<-n.Exited
	n.spawn(joinEnvFor(nodes...), bootstrapExpectEnvFor(3))
	c.waitForAgreement(3, nodes...)
}

func TestRestoreEndsOpenJobStreams(t *testing.T) {
	t.Parallel()
	addr := processtest.FreeAddr(t)
	startChild(t, "node", dataDirEnv+"="+newDataDir(t), httpAddrEnv+"="+addr)
	c, ctx := newClient(t, addr), timeoutContext(t)
	j, err := c.Submit(ctx, api.Submission{Type: "none"})
	if err != nil {
		t.Fatal(err)
	}
	send := func(method, path, accept string, body io.Reader) *http.Response {
		req, err := http.NewRequestWithContext(ctx, method, "http://"+addr+path, body)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Accept", accept)
		req.Header.Set("Content-Type", "application/octet-stream")
		resp, err := http.DefaultClient.Do(req)
		if err != nil || resp.StatusCode != http.StatusOK {
			t.Fatalf("%s %s: %v, %v", method, path, resp, err)
		}
		t.Cleanup(func() { _ = resp.Body.Close() })
		return resp
	}
	backup, err := io.ReadAll(send(http.MethodPost, "/v1/cluster/backup", "*/*", nil).Body) //nolint:bodyclose // send closes it
	if err != nil {
		t.Fatal(err)
	}
	streams := map[string]io.Reader{}
	for _, stream := range []string{
		"logs text/event-stream", "logs?follow=true application/x-ndjson", "events text/event-stream",
		"stream text/event-stream", "stream application/octet-stream",
	} {
		path, accept, _ := strings.Cut(stream, " ")
		streams[stream] = send(http.MethodGet, fmt.Sprintf("/v1/jobs/%d/%s", j.ID, path), accept, nil).Body //nolint:bodyclose // send closes it
	}
	send(http.MethodPost, "/v1/cluster/restore?confirm=true", "*/*", bytes.NewReader(backup)) //nolint:bodyclose // send closes it
	if _, err := c.Cancel(ctx, j.ID, ""); err != nil {
		t.Fatal(err)
	}
	for stream, body := range streams {
		text, err := io.ReadAll(body)
		if !errors.Is(err, io.ErrUnexpectedEOF) && !strings.Contains(string(text), "events_trimmed") {
			t.Errorf("%s: got %q, %v, want an error", stream, text, err)
		}
	}
}

func TestCopyFromBeforeTheClusterGrew(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	pair := c.startAndBootstrap(2)
	first, removed, old := pair[0], pair[1], newDataDir(t)
	removedID := removed.fetchNodeID()
	c.eventually("the member is recorded", func() (bool, string) {
		b, err := os.ReadFile(filepath.Join(first.dataDir, "node.json"))
		return strings.Contains(string(b), removedID), fmt.Sprint(string(b), err)
	})
	if _, err := first.client.RemoveMember(timeoutContext(t), removedID, false); err != nil {
		t.Fatal(err)
	}
	removed.waitForOutput("removed from its cluster")
	first.stop()
	nodes := append([]*testNode{first}, c.addNodes(2)...)
	if err := os.CopyFS(old, os.DirFS(first.dataDir)); err != nil {
		t.Fatal(err)
	}
	for _, n := range nodes {
		n.spawn(joinEnvFor(nodes...))
	}
	c.waitForAgreement(3, nodes...)
	submitToEachAndReadOnAll(t, nodes...)
	for _, n := range nodes {
		n.Kill()
	}
	first.dataDir = old
	first.spawn(joinEnvFor(nodes...))
	c.eventually("ready", first.probeReadyz) // while the other nodes are down, this node cannot detect that its data is outdated
	for _, n := range nodes[1:] {
		n.spawn(joinEnvFor(nodes...))
	}
	first.waitForOutput("this data directory is a copy from before node")
	<-first.Exited

	// The node with the copied data directory must keep refusing to run, even when the other nodes
	// are down and cannot detect the copy.
	for _, n := range nodes[1:] {
		n.Kill()
	}
	first.spawn(joinEnvFor(nodes...))
	first.waitForOutput("this data directory is a copy from before node")
	<-first.Exited
	for _, n := range nodes[1:] {
		n.spawn(joinEnvFor(nodes...))
	}

	// Follow the advice in the message: wipe the node and let it join the cluster.
	first.killAndWipeData()
	first.spawn(joinEnvFor(nodes...))
	c.eventually("ready", first.probeReadyz)
	c.waitForAgreement(3, nodes...)
	first.waitForJob(3)

	// Follow the other advice: keep the copy as a separate cluster.
	separate := c.addNodes(1)[0]
	separate.dataDir = old
	recoverDataDir(t, old)
	separate.spawn()
	c.eventually("the recovered copy is ready", separate.probeReadyz)
}

// In this test, a node starts from an old copy of its data directory, runs as a one-node cluster,
// and admits a new member. The members of the real cluster then return. The node has no record of
// them, but it must not evict them, even though it now has a second member.
func TestOldCopyDoesNotEvictUnknownMembers(t *testing.T) {
	t.Parallel()
	testenv.RequireLong(t, "grows a cluster twice")
	c := newTestCluster(t)
	nodes := c.addNodes(3)
	first, member, late, old := nodes[0], nodes[1], nodes[2], newDataDir(t)
	startChild(t, "node", dataDirEnv+"="+first.dataDir, httpAddrEnv+"="+first.httpAddr).stop()
	if err := os.CopyFS(old, os.DirFS(first.dataDir)); err != nil {
		t.Fatal(err)
	}
	first.spawn(joinEnvFor(nodes...))
	member.spawn(joinEnvFor(nodes...))
	c.waitForAgreement(2, first, member)
	member.waitForOutput("this node is a member of the cluster")
	in := &incident{t: t, nodes: []*testNode{member, first, late}, ackedJobTypes: map[job.ID]string{}}
	in.submit(member)
	member.waitForJob(1)
	first.Kill()
	member.Kill()
	first.dataDir = old
	first.spawn(joinEnvFor(nodes...))
	late.spawn(joinEnvFor(nodes...))
	c.waitForAgreement(2, first, late)
	member.spawn()
	first.waitForConflict("the leader has no record of it")
	member.waitForOutput("the leader has no record of it")
	member.waitForOutput("stop them too and run `orrery cluster recover`")

	// Follow the advice in the message: stop the other nodes and recover the member node.
	// Restarting it would not be enough. Its configuration lists two voters, so it cannot elect a
	// leader alone.
	first.stop()
	late.stop()
	member.stop() // fails the test if the member has exited with an error
	in.recoverNode(member)
	in.checkRecovered()
}
