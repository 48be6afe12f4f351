//go:build long

package featuretest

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
	"syscall"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// lowMemoryCluster is a cluster of three nodes, each with its own low memory limit.
type lowMemoryCluster struct {
	*testCluster
	lowMemoryNodes []*lowMemoryNode
	// laggingFollower is the follower that the test pauses.
	leaderNode, follower, laggingFollower *lowMemoryNode
}

func newLowMemoryCluster(t *testing.T, options ...option) *lowMemoryCluster {
	t.Helper()
	if RaceEnabled {
		t.Skip("the race detector multiplies memory usage")
	}
	c := &lowMemoryCluster{testCluster: newTestCluster(t)}
	list := c.addNodes(3)
	for _, node := range list {
		n := &lowMemoryNode{testNode: node, rejectionCountByCode: map[string]int{}, options: []option{
			withJoin(list...), withBootstrapExpect(len(list)),
		}}
		n.options = append(n.options, options...)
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

// ackedJobIDs returns the IDs of the jobs that any node has acknowledged.
func (c *lowMemoryCluster) ackedJobIDs() (ids []job.ID) {
	for _, n := range c.lowMemoryNodes {
		ids = append(ids, n.ackedJobIDs...)
	}
	return ids
}

// readSlowly sends a request and reads the response at about 40 KiB/s, until ctx ends.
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

// startSlowReaders starts long-lived requests on all nodes and reads their responses slowly. Every
// node gets requests for events, job logs, long polls and lists. Two of the nodes also get a
// request for a backup.
func (c *lowMemoryCluster) startSlowReaders(ctx context.Context, all *sync.WaitGroup, ids []job.ID) {
	for i := range min(largeJobCount, 250) { // at most 250, so that other clients can still connect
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

// startAgents connects many agents with names and labels of the maximum size. Some of them run jobs
// that write large logs.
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

// submitLargeJobs submits jobs with payloads of the maximum size to the given nodes.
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

// requireAlive stops the test if a node has exited.
func (c *lowMemoryCluster) requireAlive(phase string) {
	c.t.Helper()
	for _, n := range c.lowMemoryNodes {
		n.requireAlive(phase)
	}
}

func (n *lowMemoryNode) fetchClusterInfoOrEmpty() *api.ClusterInfo {
	if i, err := n.fetchClusterInfo(); err == nil {
		return i
	}
	return &api.ClusterInfo{}
}

// TestLowMemoryCluster puts every kind of load on three nodes with little memory at the same time.
// One node is paused for so long that it needs a snapshot to catch up.
func TestLowMemoryCluster(t *testing.T) {
	// With the default limit of 2 GiB, the test would need 18 GB of disk space.
	c := newLowMemoryCluster(t, func(c *childConfig) { c.MaxRetainedLogBytes = 256 << 20 })
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var all sync.WaitGroup
	c.submitLargeJobs(t.Context(), largeJobCount/8, c.lowMemoryNodes...)
	c.startAgents(ctx, t, &all)
	c.startSlowReaders(ctx, &all, c.ackedJobIDs())
	c.submitLargeJobs(t.Context(), largeJobCount/2, c.lowMemoryNodes...)

	c.requireAlive("filled")
	before := c.laggingFollower.fetchClusterInfoOrEmpty().Applied
	c.laggingFollower.signal(syscall.SIGSTOP)
	deadline := time.Now().Add(10 * testTimeout) // a busy node rejects most of the submissions
	for c.leaderNode.fetchClusterInfoOrEmpty().LogFirst <= before {
		if time.Now().After(deadline) {
			t.Fatalf("the log was not truncated and still starts at index %d", c.leaderNode.fetchClusterInfoOrEmpty().LogFirst)
		}
		c.submitLargeJobs(t.Context(), largeJobCount/4, c.leaderNode, c.follower)
	}
	c.requireAlive("after log truncation")
	c.laggingFollower.signal(syscall.SIGCONT)
	c.submitLargeJobs(t.Context(), largeJobCount/4, c.leaderNode, c.follower)
	targetIndex := max(c.leaderNode.fetchClusterInfoOrEmpty().Applied, c.follower.fetchClusterInfoOrEmpty().Applied)
	c.eventuallyWithin(5*testTimeout, "the paused node has caught up", func() (bool, string) {
		at := c.laggingFollower.fetchClusterInfoOrEmpty()
		return at.Applied >= targetIndex, fmt.Sprintf("applied %d of %d, %+v", at.Applied, targetIndex, at)
	})
	c.requireAlive("caught up")
	cancel()
	all.Wait()
	c.restartAndCheckSurvived()
}

// restartAndCheckSurvived restarts all nodes. It checks that they stay within their memory limit
// and that each has all acknowledged jobs.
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
		c.t.Errorf("only %d jobs were accepted", len(ids))
	}
	for _, n := range c.lowMemoryNodes {
		n.checkHasJobs(slices.Clone(ids))
		n.checkWithinMemory("after a restart")
		n.checkRejectionCodes("node_overloaded", "no_leader", "outcome_unknown", "node_unreachable")
	}
}
