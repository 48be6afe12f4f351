package relay

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// executionTracker records job executions and detects concurrent executions of the same job.
type executionTracker struct {
	t               *testing.T
	mu              sync.Mutex
	runnerByJob     map[job.ID]string
	executionCounts map[job.ID]int
	totalStarts     int
}

func newExecutionTracker(t *testing.T) *executionTracker {
	return &executionTracker{t: t, runnerByJob: make(map[job.ID]string), executionCounts: make(map[job.ID]int)}
}

// handler returns a job handler that runs for a random duration. It fails the test if another agent
// is already running the job.
func (t *executionTracker) handler(id string, minDuration, maxDuration time.Duration) func(context.Context, *agent.Job[job.JSON]) error {
	return func(ctx context.Context, j *agent.Job[job.JSON]) error {
		t.mu.Lock()
		if other := t.runnerByJob[j.ID]; other != "" {
			t.t.Errorf("job %d started on %s while still running on %s", j.ID, id, other)
		}
		t.runnerByJob[j.ID] = fmt.Sprintf("%s as attempt %d", id, j.Attempt)
		t.executionCounts[j.ID]++
		t.totalStarts++
		t.mu.Unlock()
		defer func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			delete(t.runnerByJob, j.ID)
		}()
		select {
		case <-time.After(minDuration + rand.N(maxDuration-minDuration+1)):
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func (s *simCluster) allFinished(ids []job.ID) bool {
	for _, id := range ids {
		if !s.getJob(id).State.Terminal() {
			return false
		}
	}
	return true
}

func TestJobsRunOnAgentsOfEveryNode(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 3, func(c *simCluster) {
		tracker := newExecutionTracker(t)
		for i, n := range c.nodes {
			c.startAgent(fmt.Sprint("a", i), 2, []string{n.url}, tracker.handler(fmt.Sprint("a", i), 0, 100*time.Millisecond))
		}
		c.waitUntil("all agents are connected", func() bool {
			return c.nodeIDOfAgent("a0") != "" && c.nodeIDOfAgent("a1") != "" && c.nodeIDOfAgent("a2") != ""
		})
		if c.nodeIDOfAgent("a2") != "n3" {
			t.Errorf("agent a2 is connected to %q, want n3", c.nodeIDOfAgent("a2"))
		}
		var ids []job.ID
		for range 60 {
			ids = append(ids, c.submit(model.Spec{MaxAttempts: 1}))
		}
		c.waitUntil("all jobs have finished", func() bool { return c.allFinished(ids) })
		by := map[string]int{}
		for _, id := range ids {
			j := c.getJob(id)
			if j.State != job.Completed {
				t.Errorf("job %d is %s, want completed", id, j.State)
			}
			by[string(j.Result)]++
		}
		if len(by) != 3 {
			t.Errorf("got jobs per agent %v, want jobs on all three agents", by)
		}

		// Every node can report an agent's load.
		for _, n := range c.nodes {
			load, ok := n.relay.AgentLoad("a1")
			if !ok || !load.Connected || load.Node != "n2" || load.Credit < 2 {
				t.Errorf("%s: AgentLoad(a1) = %+v, %v; want connected to n2 with at least 2 credits", n.id, load, ok)
			}
			if _, ok := n.relay.AgentLoad("nobody"); ok {
				t.Errorf("%s returned a load for an unknown agent", n.id)
			}
		}
		// Every node can explain why a job is waiting.
		id := c.submit(model.Spec{Queue: "elsewhere"})
		for _, n := range c.nodes {
			reasons, err := n.relay.Explain(c.t.Context(), id)
			if err != nil || len(reasons) != 1 || reasons[0].Kind != api.ReasonNoAgent {
				t.Errorf("%s: Explain = %v, %v; want NoAgent", n.id, reasons, err)
			}
			dryRun, err := n.relay.DryRun(c.t.Context(), "", c.getJob(id).Spec)
			if err != nil || len(dryRun.Reasons) != 1 || dryRun.Reasons[0] != reasons[0] {
				t.Errorf("%s: DryRun = %+v, %v; want the same reason as Explain", n.id, dryRun, err)
			}
		}
	})
}

func TestSubscribeLogFromEveryNode(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 3, func(c *simCluster) {
		begin, end := make(chan struct{}), make(chan struct{})
		c.startAgent("a", 1, []string{"http://n2"}, func(_ context.Context, j *agent.Job[job.JSON]) error {
			<-begin
			j.Logf("hello")
			j.Progress(50, "half")
			<-end
			return nil
		})
		c.waitUntil("the agent is connected", func() bool { return c.nodeIDOfAgent("a") != "" })
		id := c.submit(model.Spec{})
		var subscribers sync.WaitGroup
		for _, node := range c.nodes {
			s := node.relay.SubscribeLog(id)
			subscribers.Go(func() {
				defer s.Close()
				lines, progress := 0, 0
				for lines == 0 || progress == 0 {
					u := <-s.C
					if u.Job != id || u.Fence == 0 {
						t.Errorf("%s: got update %+v, want the job's ID and a fencing token", node.id, u)
					}
					for _, l := range u.Lines {
						if l.Text == "hello" && l.Seq == 1 {
							lines++
						}
					}
					if u.Progress != nil && u.Progress.Percent == 50 && u.Progress.Message == "half" {
						progress++
					}
				}
			})
		}
		synctest.Wait()
		close(begin)
		subscribers.Wait()
		synctest.Wait()
		for _, node := range c.nodes {
			if n := node.hub.LogSubscriberCount(); n != 0 {
				t.Errorf("%s has %d log subscribers, want 0", node.id, n)
			}
		}
		close(end)
		c.waitUntil("the job has completed", func() bool { return c.getJob(id).State == job.Completed })
	})
}

// This test drops messages between nodes, breaks their links and changes the leader, while agents
// on all nodes stay connected and run jobs. These faults must cause nothing worse than delays. No
// attempt may be lost, even for a job with a single attempt, and no job may run on two agents
// concurrently.
func TestLossyLinksLoseNoAttempts(t *testing.T) {
	t.Parallel()
	for seed := range testenv.NormalOrLong[uint64](1, 8) {
		t.Run(fmt.Sprintf("seed_%d", seed), func(t *testing.T) {
			runSimCluster(t, 3, func(c *simCluster) { runLossyScenario(c, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func runLossyScenario(c *simCluster, random *rand.Rand) {
	tracker := newExecutionTracker(c.t)
	for i := range 6 {
		id := fmt.Sprint("a", i)
		c.startAgent(id, 3, []string{c.nodes[i%3].url}, tracker.handler(id, 0, 3*time.Second))
	}
	c.waitUntil("all agents are connected", func() bool { return len(c.sharedStateMachine.Agents()) == 6 })
	var ids []job.ID
	for round := range testenv.NormalOrLong(20, 40) {
		for range 10 {
			spec := model.Spec{MaxAttempts: 1 + random.IntN(2)}
			ids = append(ids, c.submit(spec))
		}
		switch n := c.nodes[random.IntN(3)]; round % 4 {
		case 0:
			from, to := n.id, c.nodes[random.IntN(3)].id
			c.network.closeMatchingConns(func(f, t string) bool { return f == from && t == to })
		case 1:
			n.lossyMessagesLeft.Store(30)
		case 2:
			c.network.closeMatchingConns(func(f, t string) bool { return f[0] == 'n' && t[0] == 'n' })
		case 3:
			c.setLeader(n)
		}
		time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond)
	}
	for _, n := range c.nodes {
		n.lossyMessagesLeft.Store(0)
	}
	c.waitUntil("all jobs have finished", func() bool { return c.allFinished(ids) })
	for _, id := range ids {
		j := c.getJob(id)
		if j.State != job.Completed || tracker.executionCounts[id] != 1 {
			c.t.Errorf("job %d (max attempts %d) is %s after %d executions with error %+v, want completed after 1", id, j.MaxAttempts, j.State, tracker.executionCounts[id], j.Error)
		}
		for _, a := range j.Attempts {
			// A rejected attempt is acceptable: an agent may reject an attempt that is queued
			// behind long-running jobs.
			if a.Outcome != job.OutcomeCompleted && (a.Error == nil || a.Error.Kind != "rejected") {
				c.t.Errorf("job %d has attempt %+v with error %+v, want completed or rejected", id, a, a.Error)
			}
		}
	}
}

// A user message is relayed to the agent's node, and that node's error is returned to the sender.
func TestUserMessagesCrossNodes(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 2, func(c *simCluster) {
		c.startAgent("a", 1, []string{c.nodes[1].url}, func(context.Context, *agent.Job[job.JSON]) error { return nil })
		c.waitUntil("the agent is connected", func() bool { return c.nodeIDOfAgent("a") != "" })
		row, err := c.sharedStateMachine.Agent("a")
		if err != nil {
			t.Fatal(err)
		}
		err = c.nodes[0].relay.SendUserMessage(c.t.Context(), row, &wire.AgentMessage{Topic: "x"})
		if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != "messages_not_supported" {
			t.Errorf("agent without OnMessage: got %v, want messages_not_supported", err)
		}
	})
}
