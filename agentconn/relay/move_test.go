package relay

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// Agents keep their running jobs when they reconnect to another node.
func TestAgentsMoveBetweenNodes(t *testing.T) {
	t.Parallel()
	// The "long" helper starts a job on an agent that is connected to n2. The job runs until the
	// test closes the channel that the helper returns.
	long := func(c *simCluster) (id job.ID, tracker *executionTracker, end chan struct{}) {
		tracker, end = newExecutionTracker(c.t), make(chan struct{})
		do := tracker.handler("a", 0, 0)
		c.startAgent("a", 2, []string{"http://n2"}, func(ctx context.Context, j *agent.Job[job.JSON]) error {
			select {
			case <-end:
			case <-ctx.Done():
				c.t.Errorf("the handler was cancelled: %v", context.Cause(ctx))
			}
			return do(ctx, j)
		})
		c.waitUntil("the agent is connected", func() bool { return c.nodeIDOfAgent("a") == "n2" })
		id = c.submit(model.Spec{MaxAttempts: 1})
		c.waitUntil("the job is running", func() bool { return c.getJob(id).State == job.Running })
		return id, tracker, end
	}
	finish := func(c *simCluster, id job.ID, end chan struct{}) {
		time.Sleep(time.Minute)
		close(end)
		c.waitUntil("the job has finished", func() bool { return c.getJob(id).State.Terminal() })
		if j := c.getJob(id); j.State != job.Completed || len(j.Attempts) != 1 {
			c.t.Errorf("job is %s with attempts %+v, want completed after one attempt", j.State, j.Attempts)
		}
	}

	t.Run("node is drained and then accepts agents again", func(t *testing.T) {
		runSimCluster(t, 3, func(c *simCluster) {
			id, _, end := long(c)
			c.setDraining("n2", true)
			c.nodes[1].hub.SetDraining(true)
			c.nodes[1].hub.MoveAgents(t.Context())
			c.waitUntil("the agent has moved", func() bool { return !slices.Contains([]string{"", "n2"}, c.nodeIDOfAgent("a")) })
			if elapsed := time.Since(c.getJob(id).Attempts[0].DispatchedAt.Time()); elapsed > 5*time.Second {
				t.Errorf("reconnecting took %s, want at most 5s", elapsed)
			}
			// A draining node rejects new connections and suggests another node.
			rec := httptest.NewRecorder()
			req := httptest.NewRequest(http.MethodGet, wire.ConnectPath, http.NoBody)
			c.nodes[1].hub.Handler(agentconn.Authorization{})(rec, req)
			var problem struct{ Code, Detail string }
			if err := json.Unmarshal(rec.Body.Bytes(), &problem); err != nil || rec.Code != http.StatusServiceUnavailable || problem.Code != "draining" ||
				!strings.Contains(problem.Detail, "http://n1") {
				t.Errorf("draining node returned %d %s, want 503 draining with the URL of another node", rec.Code, rec.Body)
			}
			finish(c, id, end)
			c.setDraining("n2", false)
			c.nodes[1].hub.SetDraining(false)
			c.startAgent("b", 1, []string{"http://n2"}, func(context.Context, *agent.Job[job.JSON]) error { return nil })
			c.waitUntil("a new agent has connected", func() bool { return c.nodeIDOfAgent("b") == "n2" })
		})
	})

	t.Run("two nodes shut down in turn", func(t *testing.T) {
		runSimCluster(t, 3, func(c *simCluster) {
			id, _, end := long(c)
			c.stopHub(c.nodes[1])
			c.waitUntil("the agent has moved", func() bool { return !slices.Contains([]string{"", "n2"}, c.nodeIDOfAgent("a")) })
			at := c.nodeIDOfAgent("a")
			if at == "n1" {
				c.setLeader(c.nodes[2])
			} else {
				c.setLeader(c.nodes[0])
			}
			for _, n := range c.nodes {
				if n.id == at {
					c.stopHub(n)
				}
			}
			c.waitUntil("the agent has moved again", func() bool { return !slices.Contains([]string{"", "n2", at}, c.nodeIDOfAgent("a")) })
			finish(c, id, end)
		})
	})

	t.Run("node crashes", func(t *testing.T) {
		runSimCluster(t, 3, func(c *simCluster) {
			id, _, end := long(c)
			c.killNode(c.nodes[1])
			c.waitUntil("the agent has moved", func() bool { return !slices.Contains([]string{"", "n2"}, c.nodeIDOfAgent("a")) })
			finish(c, id, end)
		})
	})

	t.Run("leader crashes", func(t *testing.T) {
		runSimCluster(t, 3, func(c *simCluster) {
			c.setLeader(c.nodes[1])
			id, _, end := long(c)
			c.killNode(c.nodes[1])
			time.Sleep(2 * time.Second)
			c.setLeader(c.nodes[2])
			c.waitUntil("the agent has moved", func() bool { return !slices.Contains([]string{"", "n2"}, c.nodeIDOfAgent("a")) })
			finish(c, id, end)
		})
	})

	t.Run("agent and node crash together", func(t *testing.T) {
		runSimCluster(t, 3, func(c *simCluster) {
			tracker := newExecutionTracker(t)
			c.startAgent("a", 1, []string{"http://n2"}, tracker.handler("a", time.Hour, time.Hour))
			c.waitUntil("the agent is connected", func() bool { return c.nodeIDOfAgent("a") == "n2" })
			id := c.submit(model.Spec{})
			c.waitUntil("the job is running", func() bool { return c.getJob(id).State == job.Running })
			c.network.isolate("a")
			c.killNode(c.nodes[1])
			c.startAgent("b", 1, []string{"http://n3"}, tracker.handler("b", 0, 0))
			// The first attempt's lease expires, and the other agent runs the job.
			c.waitUntil("the job has finished", func() bool { return c.getJob(id).State.Terminal() })
			if j := c.getJob(id); j.State != job.Completed || len(j.Attempts) != 2 || j.Attempts[0].Outcome != job.OutcomeLost {
				t.Errorf("job is %s with attempts %+v, want completed after one lost attempt", j.State, j.Attempts)
			}
			if row, err := c.sharedStateMachine.Agent("a"); err != nil || row.Status != job.AgentLost {
				t.Errorf("got agent %+v, %v; want status lost", row, err)
			}
		})
	})

	t.Run("agent uses a newly announced node", func(t *testing.T) {
		runSimCluster(t, 2, func(c *simCluster) {
			c.setDraining("n2", true) // hide n2, so that the agent does not learn about it when it first connects
			c.startAgent("a", 1, []string{"http://n1"}, func(context.Context, *agent.Job[job.JSON]) error { return nil })
			c.waitUntil("the agent is connected", func() bool { return c.nodeIDOfAgent("a") == "n1" })
			c.setDraining("n2", false)
			c.nodes[0].hub.BroadcastNodeURLsIfChanged()
			synctest.Wait()
			c.nodes[0].hub.SetDraining(true)
			c.nodes[0].hub.MoveAgents(t.Context())
			c.waitUntil("the agent has moved", func() bool { return c.nodeIDOfAgent("a") == "n2" })
		})
	})
}
