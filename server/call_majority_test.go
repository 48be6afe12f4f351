package server

import (
	"context"
	"fmt"
	"log/slog"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
)

// TestCallsWorkWithoutQuorum kills two of three nodes, so that the cluster has no leader. An agent
// on the remaining node must keep serving calls, even after its heartbeats have gone unacknowledged
// for a long time. The agent must run jobs again once there is a leader.
func TestCallsWorkWithoutQuorum(t *testing.T) {
	t.Parallel()
	cluster := newTestCluster(t)
	nodes := cluster.startAndBootstrap(3)
	c := nodes[0].client
	// The node closes a session that is silent for one lease, and the agent cannot open another without
	// a leader. With testLease, a short stall of this process would end the session.
	mustSucceed(t, setLease(timeoutContext(t), client.Config{Addr: nodes[0].httpAddr}, 6*time.Second))
	a, err := agent.New(agent.Config{Addrs: []string{"http://" + nodes[0].httpAddr}, ID: "stays", Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	agent.Handle(a, "ping", func(context.Context, *agent.Job[any]) (any, error) { return "pong", nil })
	go a.Run(t.Context())
	defer a.Close()
	respondsToCall := func() (bool, string) {
		got, err := client.Invoke[string](timeoutContext(t), c, "ping", nil, client.CallOptions{Agent: "stays"})
		return got == "pong", fmt.Sprint(err)
	}
	cluster.eventually("the agent responds to a call", respondsToCall)
	nodes[1].Kill()
	nodes[2].Kill()
	time.Sleep(12 * time.Second) // more than two heartbeat intervals
	if ok, reason := respondsToCall(); !ok {
		t.Fatalf("call without a quorum failed: %s", reason)
	}
	nodes[1].spawn()
	cluster.eventually("the agent executes a job", func() (bool, string) {
		j, err := c.SubmitAndWait(timeoutContext(t), api.Submission{Type: "ping"})
		return err == nil && j.State == job.Completed, fmt.Sprint(err)
	})
}
