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

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// smallCluster is three nodes with little memory, each with a limit of its own.
type smallCluster struct {
	*testCluster
	all []*smallNode
	// lead leads, near follows, and late is a follower that will be stopped.
	lead, near, late *smallNode
}

func newSmallCluster(t *testing.T) *smallCluster {
	t.Helper()
	if raceEnabled {
		t.Skip("the race detector multiplies what a node needs")
	}
	c := &smallCluster{testCluster: newTestCluster(t)}
	list := c.add(3)
	for _, v := range list {
		v.client = newClient(t, "http://"+v.http)
		n := &smallNode{testNode: v, refused: map[string]int{}, env: []string{
			clusterEnv + "=" + v.cluster, keyEnv + "=" + c.key, joins(list...), expects(len(list)),
		}}
		c.all = append(c.all, n)
		n.launch()
	}
	mustBeReady(t, list...)
	seen := c.agree(len(list), list...)
	for _, n := range c.all {
		switch id := n.id(); {
		case id == seen.Leader:
			c.lead = n
		case c.near == nil:
			c.near = n
		default:
			c.late = n
		}
	}
	return c
}

// ids are all jobs that were acknowledged.
func (c *smallCluster) ids() (ids []job.ID) {
	for _, n := range c.all {
		ids = append(ids, n.ids...)
	}
	return ids
}

// open sends a request and reads the answer as slowly as a client may, until ctx ends.
func (n *smallNode) open(ctx context.Context, request string) {
	c, err := (&net.Dialer{}).DialContext(ctx, "tcp", n.http)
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

// readers open what a client can have open for long, on all nodes, and read it slowly:
// events, the log of a job, waiting requests, lists, and a backup on two of them.
func (c *smallCluster) readers(ctx context.Context, all *sync.WaitGroup, ids []job.ID) {
	for i := range min(largeJobs, 250) { // others must get in, too
		id := ids[i%len(ids)]
		request := []string{
			"GET /v1/events?after=oldest",
			fmt.Sprintf("GET /v1/jobs/%d/logs?follow=true", id),
			fmt.Sprintf("GET /v1/jobs/%d?wait=60s", id),
			"GET /v1/jobs?limit=500",
			fmt.Sprintf("GET /v1/jobs/%d?min_index=%d&wait=60s", id, 1<<40),
		}[i%5]
		for _, n := range c.all {
			all.Go(func() { n.open(ctx, request) })
		}
	}
	for _, n := range []*smallNode{c.lead, c.near} {
		all.Go(func() { n.open(ctx, "POST /v1/cluster/backup") })
	}
}

// agents connect many with names and labels as long as they may be, and some that work
// and log much.
func (c *smallCluster) agents(ctx context.Context, t *testing.T, all *sync.WaitGroup) {
	t.Helper()
	labels := make(map[string]string, job.MaxLabels)
	for i := range job.MaxLabels {
		labels[fmt.Sprintf("%02d%s", i, strings.Repeat("k", job.MaxLabelKey-2))] = strings.Repeat("v", job.MaxLabelValue)
	}
	for i := range largeJobs / 4 {
		name := fmt.Sprintf("%04d%s", i, strings.Repeat("n", job.MaxName-4))
		cfg := agent.Config{ID: name, Name: name, Group: name, Labels: labels, Slots: 10_000, Log: slog.New(slog.DiscardHandler)}
		for j := range c.all {
			cfg.Addrs = append(cfg.Addrs, "http://"+c.all[(i+j)%len(c.all)].http)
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

// fill submits jobs of the largest size to some of the nodes.
func (c *smallCluster) fill(ctx context.Context, count int, nodes ...*smallNode) {
	one := []string{submissionOf("echo", job.MaxPayload), submissionOf("none", job.MaxPayload)}
	batch := "[" + strings.Repeat(one[1]+",", 14) + one[0] + "]"
	many(count, 16, func(i int) {
		n := nodes[i%len(nodes)]
		if i%30 == 0 {
			n.post(ctx, "/v1/jobs/batch", batch)
		} else {
			n.post(ctx, "/v1/jobs", one[i%2])
		}
	})
}

// mustLive ends the test when a node has died.
func (c *smallCluster) mustLive(when string) {
	c.t.Helper()
	for _, n := range c.all {
		n.mustLive(when)
	}
}

// sees is how a node sees the cluster.
func (n *smallNode) sees() *client.Cluster {
	if s, err := n.status(); err == nil {
		return s
	}
	return &client.Cluster{}
}

// TestLittleMemory_cluster has three nodes with little memory do everything at once, while
// one of them is stopped for so long that it needs a copy of the database.
func TestLittleMemory_cluster(t *testing.T) {
	testenv.RequireLong(t, "writes gigabytes to three nodes")
	c := newSmallCluster(t)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var all sync.WaitGroup
	c.fill(t.Context(), largeJobs/8, c.all...)
	c.agents(ctx, t, &all)
	c.readers(ctx, &all, c.ids())
	c.fill(t.Context(), largeJobs/2, c.all...)

	c.mustLive("filled")
	before := c.late.sees().Applied
	c.late.signal(sigstop)
	for round := 0; c.lead.sees().LogFirst <= before; round++ {
		if round == 20 {
			t.Fatalf("the log still begins at %d", c.lead.sees().LogFirst)
		}
		c.fill(t.Context(), largeJobs/4, c.lead, c.near)
	}
	c.mustLive("as the log is cut")
	c.late.signal(sigcont)
	c.fill(t.Context(), largeJobs/4, c.lead, c.near)
	goal := max(c.lead.sees().Applied, c.near.sees().Applied)
	c.eventually("the node that was stopped has caught up", func() (bool, string) {
		at := c.late.sees()
		return at.Applied >= goal, fmt.Sprintf("it is at %d of %d, %+v", at.Applied, goal, at)
	})
	c.mustLive("caught up")
	cancel()
	all.Wait()
	c.end()
}

// end reports that all nodes live within their memory, and have what any of them has
// acknowledged, also after a start of all.
func (c *smallCluster) end() {
	c.t.Helper()
	http.DefaultClient.CloseIdleConnections()
	for _, n := range c.all {
		n.fits("at the end")
	}
	for _, n := range c.all {
		n.stop()
	}
	for _, n := range c.all {
		n.launch()
	}
	for _, n := range c.all {
		mustBeReady(c.t, n.testNode)
	}
	ids := c.ids()
	if len(ids) < largeJobs/2 {
		c.t.Errorf("only %d were taken", len(ids))
	}
	for _, n := range c.all {
		n.shows(slices.Clone(ids))
		n.fits("after a start")
		n.refusedWell("node_overloaded", "no_leader", "outcome_unknown", "node_unreachable")
	}
}
