package server

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// lowMemoryCluster is three nodes with little memory, each with a limit of its own.
type lowMemoryCluster struct {
	*testCluster
	lowMemoryNodes []*lowMemoryNode
	// laggingFollower is the follower that the test pauses.
	leaderNode, follower, laggingFollower *lowMemoryNode
}

func newLowMemoryCluster(t *testing.T) *lowMemoryCluster {
	t.Helper()
	if raceEnabled {
		t.Skip("the race detector multiplies what a node needs")
	}
	c := &lowMemoryCluster{testCluster: newTestCluster(t)}
	list := c.addNodes(3)
	for _, node := range list {
		node.client = newClient(t, "http://"+node.httpAddr)
		n := &lowMemoryNode{testNode: node, rejectionCountByCode: map[string]int{}, extraEnv: []string{
			clusterAddrEnv + "=" + node.clusterAddr, clusterKeyFileEnv + "=" + c.keyFile, joinEnvFor(list...), bootstrapExpectEnvFor(len(list)),
		}}
		c.lowMemoryNodes = append(c.lowMemoryNodes, n)
		n.spawnWithMemoryLimit()
	}
	waitForNodesReady(t, list...)
	seen := c.waitForAgreement(len(list), list...)
	for _, n := range c.lowMemoryNodes {
		switch id := n.fetchNodeID(); {
		case id == seen.Leader:
			c.leaderNode = n
		case c.follower == nil:
			c.follower = n
		default:
			c.laggingFollower = n
		}
	}
	return c
}

// ackedJobIDs are all jobs that were acknowledged.
func (c *lowMemoryCluster) ackedJobIDs() (ids []job.ID) {
	for _, n := range c.lowMemoryNodes {
		ids = append(ids, n.ackedJobIDs...)
	}
	return ids
}

// readSlowly sends a request and reads the answer as slowly as a client may, until ctx ends.
func (n *lowMemoryNode) readSlowly(ctx context.Context, request string) {
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", n.httpAddr)
	if err != nil {
		return
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	if _, err := io.WriteString(c, request+" HTTP/1.1\r\nHost: localhost\r\nAccept: text/event-stream, application/json, application/octet-stream\r\n\r\n"); err != nil {
		return
	}
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for b := make([]byte, 4<<10); err == nil; _, err = c.Read(b) {
		<-tick.C
	}
}

// startSlowReaders open what a client can have open for long, on all nodes, and read it slowly:
// events, the log of a job, waiting requests, lists, and a backup on two of them.
func (c *lowMemoryCluster) startSlowReaders(ctx context.Context, all *sync.WaitGroup, ids []job.ID) {
	for i := range min(largeJobCount, 250) { // others must get in, too
		id := ids[i%len(ids)]
		request := []string{
			"GET /v1/events?after=oldest",
			fmt.Sprintf("GET /v1/jobs/%d/logs?follow=true", id),
			fmt.Sprintf("GET /v1/jobs/%d?wait=60s", id),
			"GET /v1/jobs?limit=500",
			fmt.Sprintf("GET /v1/jobs/%d?min_index=%d&wait=60s", id, 1<<40),
		}[i%5]
		for _, n := range c.lowMemoryNodes {
			all.Go(func() { n.readSlowly(ctx, request) })
		}
	}
	for _, n := range []*lowMemoryNode{c.leaderNode, c.follower} {
		all.Go(func() { n.readSlowly(ctx, "POST /v1/cluster/backup") })
	}
}

// startAgents connect many with names and labels as long as they may be, and some that work
// and log much.
func (c *lowMemoryCluster) startAgents(ctx context.Context, t *testing.T, all *sync.WaitGroup) {
	t.Helper()
	labels := make(map[string]string, job.MaxLabels)
	for i := range job.MaxLabels {
		labels[fmt.Sprintf("%02d%s", i, strings.Repeat("k", job.MaxLabelKeyBytes-2))] = strings.Repeat("v", job.MaxLabelValueBytes)
	}
	for i := range largeJobCount / 4 {
		name := fmt.Sprintf("%04d%s", i, strings.Repeat("n", job.MaxNameBytes-4))
		cfg := agent.Config{ID: name, Name: name, Group: name, Labels: labels, Slots: 10_000, Log: slog.New(slog.DiscardHandler)}
		for j := range c.lowMemoryNodes {
			cfg.Addrs = append(cfg.Addrs, "http://"+c.lowMemoryNodes[(i+j)%len(c.lowMemoryNodes)].httpAddr)
		}
		a, err := agent.New(cfg)
		if err != nil {
			t.Fatal(err)
		}
		typ := "idle"
		if i < 6 {
			typ = "echo"
		}
		agent.Handle(a, typ, func(_ context.Context, j *agent.Job[job.JSON]) (job.JSON, error) {
			for range 4 {
				j.Logf("%s", strings.Repeat("y", 60_000))
			}
			return j.Args, nil
		})
		all.Go(func() { _ = a.Run(ctx) })
	}
}

// submitLargeJobs submits jobs of the largest size to some of the nodes.
func (c *lowMemoryCluster) submitLargeJobs(ctx context.Context, count int, nodes ...*lowMemoryNode) {
	one := []string{submissionJSON("echo", job.MaxPayloadBytes), submissionJSON("none", job.MaxPayloadBytes)}
	batch := "[" + strings.Repeat(one[1]+",", 14) + one[0] + "]"
	runConcurrently(count, 16, func(i int) {
		n := nodes[i%len(nodes)]
		if i%30 == 0 {
			n.postAndRecordOutcome(ctx, "/v1/jobs/batch", batch)
		} else {
			n.postAndRecordOutcome(ctx, "/v1/jobs", one[i%2])
		}
	})
}

// requireAlive ends the test when a node has died.
func (c *lowMemoryCluster) requireAlive(phase string) {
	c.t.Helper()
	for _, n := range c.lowMemoryNodes {
		n.requireAlive(phase)
	}
}

// fetchClusterInfoOrEmpty is how a node sees the cluster.
func (n *lowMemoryNode) fetchClusterInfoOrEmpty() *api.ClusterInfo {
	if i, err := n.fetchClusterInfo(); err == nil {
		return i
	}
	return &api.ClusterInfo{}
}

// TestLowMemoryCluster has three nodes with little memory do everything at once, while
// one of them is stopped for so long that it needs a copy of the database.
func TestLowMemoryCluster(t *testing.T) {
	testenv.RequireLong(t, "writes gigabytes to three nodes")
	c := newLowMemoryCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var all sync.WaitGroup
	c.submitLargeJobs(t.Context(), largeJobCount/8, c.lowMemoryNodes...)
	c.startAgents(ctx, t, &all)
	c.startSlowReaders(ctx, &all, c.ackedJobIDs())
	c.submitLargeJobs(t.Context(), largeJobCount/2, c.lowMemoryNodes...)

	c.requireAlive("filled")
	before := c.laggingFollower.fetchClusterInfoOrEmpty().Applied
	c.laggingFollower.signal(sigstop)
	for round := 0; c.leaderNode.fetchClusterInfoOrEmpty().LogFirst <= before; round++ {
		if round == 20 {
			t.Fatalf("the log still begins at %d", c.leaderNode.fetchClusterInfoOrEmpty().LogFirst)
		}
		c.submitLargeJobs(t.Context(), largeJobCount/4, c.leaderNode, c.follower)
	}
	c.requireAlive("as the log is cut")
	c.laggingFollower.signal(sigcont)
	c.submitLargeJobs(t.Context(), largeJobCount/4, c.leaderNode, c.follower)
	targetIndex := max(c.leaderNode.fetchClusterInfoOrEmpty().Applied, c.follower.fetchClusterInfoOrEmpty().Applied)
	c.eventually("the node that was stopped has caught up", func() (bool, string) {
		at := c.laggingFollower.fetchClusterInfoOrEmpty()
		return at.Applied >= targetIndex, fmt.Sprintf("it is at %d of %d, %+v", at.Applied, targetIndex, at)
	})
	c.requireAlive("caught up")
	cancel()
	all.Wait()
	c.restartAndCheckSurvived()
}

// restartAndCheckSurvived reports that all nodes live within their memory, and have what any of them has
// acknowledged, also after a start of all.
func (c *lowMemoryCluster) restartAndCheckSurvived() {
	c.t.Helper()
	http.DefaultClient.CloseIdleConnections()
	for _, n := range c.lowMemoryNodes {
		n.checkWithinMemory("at the end")
	}
	for _, n := range c.lowMemoryNodes {
		n.stop()
	}
	for _, n := range c.lowMemoryNodes {
		n.spawnWithMemoryLimit()
	}
	for _, n := range c.lowMemoryNodes {
		waitForNodesReady(c.t, n.testNode)
	}
	ids := c.ackedJobIDs()
	if len(ids) < largeJobCount/2 {
		c.t.Errorf("only %d were taken", len(ids))
	}
	for _, n := range c.lowMemoryNodes {
		n.checkHasJobs(slices.Clone(ids))
		n.checkWithinMemory("after a start")
		n.checkRejectionCodes("node_overloaded", "no_leader", "outcome_unknown", "node_unreachable")
	}
}
