package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/orrery-io/orrery/cluster/internal/machinetest"
)

func TestBootstrap(t *testing.T) {
	t.Parallel()
	runSynctestCase(t, "one node writes the first entry and the cluster uses the agreed ID", func(t *testing.T) {
		var asked atomic.Int32
		c := newThreeNodeCluster(t, func(cfg *Config) {
			initialVoters := cfg.InitialVoters
			cfg.InitialVoters = nil
			first := cfg.ID == "n1"
			cfg.Bootstrap = func(context.Context) ([]raft.Server, string, error) {
				asked.Add(1)
				time.Sleep(time.Minute) // wait for the other nodes to start
				if first {
					return initialVoters, "AGREED", nil
				}
				return nil, "", nil
			}
		})
		l := c.submitJob(t, "1")
		if n := asked.Load(); n != 3 {
			t.Errorf("Bootstrap was called %d times, want 3", n)
		}
		for i, n := range c.nodes {
			c.awaitCaughtUpTo(t, i, l)
			if id := n.Status().ClusterID; id != "AGREED" {
				t.Errorf("%s has cluster ID %q, want AGREED", n.cfg.ID, id)
			}
		}
		// The logs are no longer empty, so a restart does not call Bootstrap again.
		for i, n := range c.nodes {
			n.machine.Flush()
			if err := n.stop(); err != nil {
				t.Fatal(err)
			}
			c.start(t, i)
		}
		c.submitJob(t, "2")
		if n := asked.Load(); n != 3 {
			t.Errorf("Bootstrap was called %d times, want 3", n)
		}
	})

	runSynctestCase(t, "any initial voter can be the first leader", func(t *testing.T) {
		// Simulate a bootstrap in which the proposer stops after all nodes have received the first
		// log entry. The remaining nodes must still use the agreed cluster ID.
		c := newThreeNodeCluster(t, func(cfg *Config) {
			initialVoters := cfg.InitialVoters
			cfg.InitialVoters = nil
			cfg.Bootstrap = func(ctx context.Context) ([]raft.Server, string, error) { return initialVoters, "AGREED", nil }
		})
		if err := c.nodes[0].stop(); err != nil {
			t.Fatal(err)
		}
		c.awaitCaughtUpTo(t, 1, c.submitJob(t, "1", 0))
		if id := c.nodes[1].Status().ClusterID; id != "AGREED" {
			t.Errorf("got cluster ID %q, want AGREED", id)
		}
	})

	runSynctestCase(t, "a node stops cleanly while waiting to bootstrap", func(t *testing.T) {
		waiting := make(chan struct{})
		_, trans := raft.NewInmemTransport("n1")
		node := startNode(t, Config{Transport: trans, Bootstrap: func(ctx context.Context) ([]raft.Server, string, error) {
			close(waiting)
			<-ctx.Done()
			return nil, "", fmt.Errorf("wait for initial voters: %w", context.Cause(ctx))
		}})
		<-waiting
		if rep := node.statusReport(); rep.RaftState != "starting" || rep.ID != "n1" {
			t.Errorf("got report %+v, want n1 in state starting", rep)
		}
		if err := node.stop(); err != nil {
			t.Error(err)
		}
	})

	runSynctestCase(t, "a bootstrap error stops the node", func(t *testing.T) {
		_, trans := raft.NewInmemTransport("n1")
		n, err := New(Config{
			ID: "n1", LogDir: t.TempDir(), Machine: machinetest.New(nil), Transport: trans, Log: newTestLogger(t),
			Bootstrap: func(context.Context) ([]raft.Server, string, error) {
				return nil, "", errors.New("injected bootstrap failure")
			},
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), "injected bootstrap failure") {
			t.Errorf("Run returned %v, want the bootstrap error", err)
		}
	})
}
