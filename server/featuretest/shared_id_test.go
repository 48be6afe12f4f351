package featuretest_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// sharedID runs one long job on processes that all have the same agent ID.
type sharedID struct {
	clusterTest
	holder          *simtest.Agent
	starts, running atomic.Int32
	finish          chan struct{}
}

// startSharedID returns when the first process, which connects to n, is running the job.
func startSharedID(c clusterTest, n *simtest.Node) *sharedID {
	s := &sharedID{clusterTest: c, finish: make(chan struct{})}
	s.holder = s.launch(n.URL())
	j := succeeds(n.Client.Submit(c.t.Context(), api.Submission{Type: "long", Lease: 5 * time.Minute}))(c.t)
	c.awaitJobState(n, j.ID, job.Running)
	return s
}

func (s *sharedID) launch(addrs ...string) *simtest.Agent {
	return s.LaunchAgent(agent.Config{ID: "worker", Addrs: addrs, Slots: 2, DrainTimeout: time.Second}, func(a *agent.Agent) {
		agent.Handle(a, "ping", func(context.Context, *agent.Job[any]) (bool, error) { return true, nil })
		agent.Handle(a, "long", func(ctx context.Context, _ *agent.Job[any]) (bool, error) {
			s.starts.Add(1)
			s.running.Add(1)
			defer s.running.Add(-1)
			select {
			case <-s.finish:
			case <-ctx.Done():
			}
			return false, context.Cause(ctx)
		})
	})
}

func TestSharedAgentIDSurvivesNodeRestarts(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		size int
		stop func(*simtest.Node)
	}{
		"one node crashes":  {1, (*simtest.Node).Crash},
		"one node stops":    {1, (*simtest.Node).Stop},
		"three nodes crash": {3, (*simtest.Node).Crash},
		"three nodes stop":  {3, (*simtest.Node).Stop},
	} {
		t.Run(name, func(t *testing.T) {
			runClusterTest(t, func(t *testing.T, c clusterTest) {
				nodes := c.Start(tc.size)
				// Each round restarts one node, in every combination of being the leader and the holder's node.
				for round := range min(4, tc.size*tc.size) {
					byRole := append([]*simtest.Node{c.Leader()}, c.Followers()...)
					restartWithRival(c, byRole[round%2], byRole[round/2], tc.stop)
					c.AwaitVoters(nodes...)
				}
			})
		})
	}
}

func restartWithRival(c clusterTest, holdersNode, victim *simtest.Node, stop func(*simtest.Node)) {
	s := startSharedID(c, holdersNode)

	// Delay the holder's next connection, so that its rival always arrives first.
	for _, n := range c.Nodes {
		if n != holdersNode {
			c.Net.Cut(s.holder.IP(), n.IP())
		}
	}
	stop(victim)
	c.Net.Cut(s.holder.IP(), victim.IP())
	victim.Start()
	rival := s.launch()
	time.Sleep(3 * time.Second)
	c.Net.Heal()

	time.Sleep(35 * time.Second) // outlast the reservation
	if s.starts.Load() != 1 || s.running.Load() != 1 || !s.holder.Ready() || rival.Ready() {
		c.t.Fatalf("%d attempts started and %d are running; holder ready: %t, rival ready: %t", s.starts.Load(), s.running.Load(), s.holder.Ready(), rival.Ready())
	}

	rival.Crash()
	close(s.finish)
	mustSucceed(c.t, s.holder.Stop())
}

func TestSharedAgentIDIsReportedAndHandedOver(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		c.Start(3)
		n := c.Followers()[0]
		s, p := startSharedID(c, n), healthProbe{t, c.Cluster, n.Client}
		rival := s.launch(n.URL())
		p.reported(api.ConditionAgentIDInUse, "worker")

		// The rival's rejected connections to the same node must not divert the holder's calls.
		for _, err := range n.Client.Call(t.Context(), "ping", nil, client.CallOptions{Agent: "worker"}) {
			mustSucceed(t, err)
		}

		_ = s.holder.Stop() // the job outlasts the drain timeout
		time.Sleep(11 * time.Second)
		equal(t, rival.Ready(), true)
		equal(t, s.starts.Load(), 2)
		p.cleared(api.ConditionAgentIDInUse)
	})
}

func TestSharedAgentIDIsNotRetakenAfterAFreeze(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		s := startSharedID(c, c.Start(3)[0])
		rival := s.launch()
		c.Net.Isolate(s.holder.IP())
		time.Sleep(45 * time.Second)
		equal(t, rival.Ready(), true)

		c.Net.Heal()
		time.Sleep(20 * time.Second)
		equal(t, rival.Ready(), true)
		equal(t, s.holder.Ready(), false)
		equal(t, s.starts.Load(), 2)
		equal(t, s.running.Load(), 1) // the rejection stopped the first attempt before its lease did
	})
}

func TestKilledAgentResumesUnderItsID(t *testing.T) {
	runClusterTest(t, func(t *testing.T, c clusterTest) {
		c.Start(3)
		s := startSharedID(c, c.Followers()[0])
		s.holder.Crash()
		s.launch(c.Leader().URL())
		time.Sleep(5 * time.Second)
		equal(t, s.starts.Load(), 2)
	})
}

// TestJointRestartKeepsSavedResults restarts a node and its agent together, as a reboot does.
func TestJointRestartKeepsSavedResults(t *testing.T) {
	t.Parallel()
	for name, maxAttempts := range map[string][]int{"idle": nil, "with results": {1, 3}} {
		t.Run(name, func(t *testing.T) {
			runClusterTest(t, func(t *testing.T, c clusterTest) {
				node := c.StartStandalone()
				cfg := agent.Config{ID: "worker", Slots: 2, Outbox: t.TempDir(), DrainTimeout: time.Second}
				finish := make(chan struct{})
				var starts atomic.Int32
				register := func(a *agent.Agent) {
					agent.Handle(a, "work", func(context.Context, *agent.Job[any]) (bool, error) {
						starts.Add(1)
						<-finish
						return true, nil
					})
				}
				first := c.StartAgent(cfg, register)
				var ids []job.ID
				for _, attempts := range maxAttempts {
					j := succeeds(node.Client.Submit(t.Context(), api.Submission{Type: "work", MaxAttempts: attempts}))(t)
					c.awaitJobState(node, j.ID, job.Running)
					ids = append(ids, j.ID)
				}

				node.Stop()
				close(finish)
				_ = first.Stop() // the results cannot be delivered
				node.Start()
				second := c.LaunchAgent(cfg, register)
				time.Sleep(5 * time.Second)

				equal(t, second.Ready(), true)
				equal(t, int(starts.Load()), len(ids))
				for _, id := range ids {
					equal(t, succeeds(node.Client.Jobs.Get(t.Context(), id))(t).State, job.Completed)
				}
			})
		})
	}
}
