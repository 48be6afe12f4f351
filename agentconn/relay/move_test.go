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

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// TestAgentsMoveBetweenNodes is about agents that go to another node, with what they execute.
func TestAgentsMoveBetweenNodes(t *testing.T) {
	t.Parallel()
	// long has an agent at node two execute a job that only the test ends.
	long := func(w *simCluster) (id job.ID, d *executionTracker, end chan struct{}) {
		d, end = newExecutionTracker(w.t), make(chan struct{})
		do := d.handler("a", 0, 0)
		w.startAgent("a", 2, []string{"http://n2"}, func(ctx context.Context, j *agent.Job[job.JSON]) error {
			select {
			case <-end:
			case <-ctx.Done():
				w.t.Errorf("the handler was told to stop: %v", context.Cause(ctx))
			}
			return do(ctx, j)
		})
		w.waitUntil("the agent is connected", func() bool { return w.nodeIDOfAgent("a") == "n2" })
		id = w.submit(job.Spec{MaxAttempts: 1})
		w.waitUntil("the job runs", func() bool { return w.getJob(id).State == job.Running })
		return id, d, end
	}
	finish := func(w *simCluster, id job.ID, end chan struct{}) {
		time.Sleep(time.Minute)
		close(end)
		w.waitUntil("the job has ended", func() bool { return w.getJob(id).State.Terminal() })
		if j := w.getJob(id); j.State != job.Completed || len(j.Attempts) != 1 {
			w.t.Errorf("the job is %s after %+v", j.State, j.Attempts)
		}
	}

	t.Run("away from a node that is drained, and back", func(t *testing.T) {
		runSimCluster(t, 3, func(w *simCluster) {
			id, _, end := long(w)
			w.setDraining("n2", true)
			w.nodes[1].hub.SetDraining(true)
			w.waitUntil("the agent has moved", func() bool { return !slices.Contains([]string{"", "n2"}, w.nodeIDOfAgent("a")) })
			if elapsed := time.Since(w.getJob(id).Attempts[0].DispatchedAt.Time()); elapsed > 5*time.Second {
				t.Errorf("moving took %s", elapsed)
			}
			// Who comes all the same is sent to another node.
			rec := httptest.NewRecorder()
			req := httptest.NewRequest(http.MethodGet, wire.ConnectPath, http.NoBody)
			w.nodes[1].hub.ServeHTTP(rec, req)
			var problem struct{ Code, Detail string }
			if err := json.Unmarshal(rec.Body.Bytes(), &problem); err != nil || rec.Code != http.StatusServiceUnavailable || problem.Code != "draining" ||
				!strings.Contains(problem.Detail, "http://n1") {
				t.Errorf("a drained node answers %d, %s", rec.Code, rec.Body)
			}
			finish(w, id, end)
			w.setDraining("n2", false)
			w.nodes[1].hub.SetDraining(false)
			w.startAgent("b", 1, []string{"http://n2"}, func(context.Context, *agent.Job[job.JSON]) error { return nil })
			w.waitUntil("another agent is taken", func() bool { return w.nodeIDOfAgent("b") == "n2" })
		})
	})

	t.Run("away from a node that ends, and from the next", func(t *testing.T) {
		runSimCluster(t, 3, func(w *simCluster) {
			id, _, end := long(w)
			w.stopHub(w.nodes[1])
			w.waitUntil("the agent has moved", func() bool { return !slices.Contains([]string{"", "n2"}, w.nodeIDOfAgent("a")) })
			at := w.nodeIDOfAgent("a")
			if at == "n1" {
				w.setLeader(w.nodes[2])
			} else {
				w.setLeader(w.nodes[0])
			}
			for _, x := range w.nodes {
				if x.id == at {
					w.stopHub(x)
				}
			}
			w.waitUntil("the agent has moved again", func() bool { return !slices.Contains([]string{"", "n2", at}, w.nodeIDOfAgent("a")) })
			finish(w, id, end)
		})
	})

	t.Run("away from a node that is gone without a word", func(t *testing.T) {
		runSimCluster(t, 3, func(w *simCluster) {
			id, _, end := long(w)
			w.killNode(w.nodes[1])
			w.waitUntil("the agent has moved", func() bool { return !slices.Contains([]string{"", "n2"}, w.nodeIDOfAgent("a")) })
			finish(w, id, end)
		})
	})

	t.Run("away from a leader that is gone without a word", func(t *testing.T) {
		runSimCluster(t, 3, func(w *simCluster) {
			w.setLeader(w.nodes[1])
			id, _, end := long(w)
			w.killNode(w.nodes[1])
			time.Sleep(2 * time.Second)
			w.setLeader(w.nodes[2])
			w.waitUntil("the agent has moved", func() bool { return !slices.Contains([]string{"", "n2"}, w.nodeIDOfAgent("a")) })
			finish(w, id, end)
		})
	})

	t.Run("not at all, because agent and node are gone together", func(t *testing.T) {
		runSimCluster(t, 3, func(w *simCluster) {
			d := newExecutionTracker(t)
			w.startAgent("a", 1, []string{"http://n2"}, d.handler("a", time.Hour, time.Hour))
			w.waitUntil("the agent is connected", func() bool { return w.nodeIDOfAgent("a") == "n2" })
			id := w.submit(job.Spec{})
			w.waitUntil("the job runs", func() bool { return w.getJob(id).State == job.Running })
			w.network.isolate("a")
			w.killNode(w.nodes[1])
			w.startAgent("b", 1, []string{"http://n3"}, d.handler("b", 0, 0))
			// The lease ends what the agent had, and another does it.
			w.waitUntil("the job has ended", func() bool { return w.getJob(id).State.Terminal() })
			if j := w.getJob(id); j.State != job.Completed || len(j.Attempts) != 2 || j.Attempts[0].Outcome != job.OutcomeLost {
				t.Errorf("the job is %s after %+v", j.State, j.Attempts)
			}
			if row, err := w.sharedStateMachine.Agent("a"); err != nil || row.Status != job.AgentLost {
				t.Errorf("the agent is %+v, %v", row, err)
			}
		})
	})

	t.Run("to a node that it was told of", func(t *testing.T) {
		runSimCluster(t, 2, func(w *simCluster) {
			w.setDraining("n2", true) // unknown, at first
			w.startAgent("a", 1, []string{"http://n1"}, func(context.Context, *agent.Job[job.JSON]) error { return nil })
			w.waitUntil("the agent is connected", func() bool { return w.nodeIDOfAgent("a") == "n1" })
			w.setDraining("n2", false)
			w.nodes[0].hub.BroadcastNodeURLsIfChanged()
			synctest.Wait()
			w.nodes[0].hub.SetDraining(true)
			w.waitUntil("the agent has moved", func() bool { return w.nodeIDOfAgent("a") == "n2" })
		})
	})
}
