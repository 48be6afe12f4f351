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

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/memory"
	"github.com/orrery-io/orrery/internal/testenv"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// executionTracker is what the agents' handlers do.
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

// handler is a handler that takes a while, and writes down what else runs at that time.
func (t *executionTracker) handler(id string, minDuration, maxDuration time.Duration) func(context.Context, *agent.Job[job.JSON]) error {
	return func(ctx context.Context, j *agent.Job[job.JSON]) error {
		t.mu.Lock()
		if other := t.runnerByJob[j.ID]; other != "" {
			t.t.Errorf("job %d is executed by %s while %s executes it", j.ID, id, other)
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

// allFinished reports whether all of the jobs have.
func (s *simCluster) allFinished(ids []job.ID) bool {
	for _, id := range ids {
		if !s.getJob(id).State.Terminal() {
			return false
		}
	}
	return true
}

// TestJobsRunOnAgentsOfEveryNode has agents on all nodes do the work of a leader.
func TestJobsRunOnAgentsOfEveryNode(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 3, func(w *simCluster) {
		d := newExecutionTracker(t)
		for i, x := range w.nodes {
			w.startAgent(fmt.Sprint("a", i), 2, []string{x.url}, d.handler(fmt.Sprint("a", i), 0, 100*time.Millisecond))
		}
		w.waitUntil("all agents are connected", func() bool {
			return w.nodeIDOfAgent("a0") != "" && w.nodeIDOfAgent("a1") != "" && w.nodeIDOfAgent("a2") != ""
		})
		if w.nodeIDOfAgent("a2") != "n3" {
			t.Errorf("agent a2 is at %q", w.nodeIDOfAgent("a2"))
		}
		var ids []job.ID
		for range 60 {
			ids = append(ids, w.submit(job.Spec{MaxAttempts: 1}))
		}
		w.waitUntil("all jobs have ended", func() bool { return w.allFinished(ids) })
		by := map[string]int{}
		for _, id := range ids {
			j := w.getJob(id)
			if j.State != job.Completed {
				t.Errorf("job %d is %s", id, j.State)
			}
			by[string(j.Result)]++
		}
		if len(by) != 3 {
			t.Errorf("the work was done by %v", by)
		}

		// How busy the agents are, every node can tell.
		for _, x := range w.nodes {
			load, ok := x.relay.AgentLoad("a1")
			if !ok || !load.Connected || load.Node != "n2" || load.Credit < 2 {
				t.Errorf("%s says of a1: %+v, %v", x.id, load, ok)
			}
			if _, ok := x.relay.AgentLoad("nobody"); ok {
				t.Errorf("%s knows nobody", x.id)
			}
		}
		// So can it why a job waits.
		id := w.submit(job.Spec{Queue: "elsewhere"})
		for _, x := range w.nodes {
			reasons, err := x.relay.Explain(w.t.Context(), id)
			if err != nil || len(reasons) != 1 || reasons[0].Kind != scheduler.NoAgent {
				t.Errorf("%s says of the job: %v, %v", x.id, reasons, err)
			}
			dryRun, err := x.relay.DryRun(w.t.Context(), "", w.getJob(id).Spec)
			if err != nil || len(dryRun.Reasons) != 1 || dryRun.Reasons[0] != reasons[0] {
				t.Errorf("%s says of another one like it: %+v, %v", x.id, dryRun, err)
			}
		}
	})
}

// TestSubscribeLogFromEveryNode follows a job from every node; its agent is on one of them.
func TestSubscribeLogFromEveryNode(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 3, func(w *simCluster) {
		begin, end := make(chan struct{}), make(chan struct{})
		w.startAgent("a", 1, []string{"http://n2"}, func(_ context.Context, j *agent.Job[job.JSON]) error {
			<-begin
			j.Logf("hello")
			j.Progress(50, "half")
			<-end
			return nil
		})
		w.waitUntil("the agent is connected", func() bool { return w.nodeIDOfAgent("a") != "" })
		id := w.submit(job.Spec{})
		var subscribers sync.WaitGroup
		for _, x := range w.nodes {
			f := x.relay.SubscribeLog(id)
			subscribers.Go(func() {
				defer f.Close()
				lines, progress := 0, 0
				for lines == 0 || progress == 0 {
					u := <-f.C
					if u.Job != id || u.Fence == 0 {
						t.Errorf("%s shows %+v", x.id, u)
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
		for _, x := range w.nodes {
			if n := x.hub.LogSubscriberCount(); n != 0 {
				t.Errorf("%s still has %d followers", x.id, n)
			}
		}
		close(end)
		w.waitUntil("the job has ended", func() bool { return w.getJob(id).State == job.Completed })
	})
}

// TestRemoteLogSubscribersAreLimited follows from elsewhere more often than a node has memory for.
func TestRemoteLogSubscribersAreLimited(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 2, func(w *simCluster) {
		at, from := w.nodes[1], w.nodes[0]
		at.relay.streamMemory = memory.NewPool("streams", 2*streamMemoryBytes)
		var all []*agentconn.LogSubscriber
		for range 5 {
			all = append(all, from.relay.SubscribeLog(1))
		}
		time.Sleep(10 * logSubscribeRetryInterval)
		if n := at.hub.LogSubscriberCount(); n != 2 {
			t.Errorf("%d followers at the other node", n)
		}
		for _, f := range all[:3] {
			f.Close()
		}
		w.waitUntil("the others follow", func() bool { return at.hub.LogSubscriberCount() == 2 })
		for _, f := range all[3:] {
			f.Close()
		}
		w.waitUntil("nobody follows", func() bool { return at.hub.LogSubscriberCount() == 0 })
		if used := at.relay.streamMemory.UsedBytes(); used != 0 {
			t.Errorf("%d bytes are taken in the end", used)
		}
	})
}

// TestLossyLinksLoseNoAttempts loses messages between the nodes, breaks their links, and changes
// the leader, while agents on all nodes work. Their own connections stay. Nothing may
// come of it but a delay: no attempt is lost, not even of a job that may be executed
// once only, and none is executed twice at a time.
func TestLossyLinksLoseNoAttempts(t *testing.T) {
	t.Parallel()
	for seed := range testenv.NormalOrLong[uint64](2, 8) {
		t.Run(fmt.Sprintf("seed_%d", seed), func(t *testing.T) {
			runSimCluster(t, 3, func(w *simCluster) { runLossyScenario(w, rand.New(rand.NewPCG(seed, 1))) })
		})
	}
}

func runLossyScenario(w *simCluster, random *rand.Rand) {
	d := newExecutionTracker(w.t)
	for i := range 6 {
		id := fmt.Sprint("a", i)
		w.startAgent(id, 3, []string{w.nodes[i%3].url}, d.handler(id, 0, 3*time.Second))
	}
	w.waitUntil("all agents are connected", func() bool { return len(w.sharedStateMachine.Agents()) == 6 })
	var ids []job.ID
	for round := range 40 {
		for range 10 {
			spec := job.Spec{MaxAttempts: 1 + random.IntN(2)}
			ids = append(ids, w.submit(spec))
		}
		switch x := w.nodes[random.IntN(3)]; round % 4 {
		case 0:
			from, to := x.id, w.nodes[random.IntN(3)].id
			w.network.closeMatchingConns(func(f, t string) bool { return f == from && t == to })
		case 1:
			x.lossyMessagesLeft.Store(30)
		case 2:
			w.network.closeMatchingConns(func(f, t string) bool { return f[0] == 'n' && t[0] == 'n' })
		case 3:
			w.setLeader(x)
		}
		time.Sleep(time.Duration(random.IntN(1500)) * time.Millisecond)
	}
	for _, x := range w.nodes {
		x.lossyMessagesLeft.Store(0)
	}
	w.waitUntil("all jobs have ended", func() bool { return w.allFinished(ids) })
	for _, id := range ids {
		j := w.getJob(id)
		if j.State != job.Completed || d.executionCounts[id] != 1 {
			w.t.Errorf("job %d (at most %d attempts) is %s, executed %d times: %+v", id, j.MaxAttempts, j.State, d.executionCounts[id], j.Error)
		}
		for _, a := range j.Attempts {
			// Agents hand back what waits behind long jobs.
			if a.Outcome != job.OutcomeCompleted && (a.Error == nil || a.Error.Kind != "rejected") {
				w.t.Errorf("job %d: %+v %+v", id, a, a.Error)
			}
		}
	}
}

// TestUserMessagesCrossNodes sends messages from node to node, both ways.
func TestUserMessagesCrossNodes(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 2, func(w *simCluster) {
		w.startAgent("a", 1, []string{w.nodes[1].url}, func(context.Context, *agent.Job[job.JSON]) error { return nil })
		w.waitUntil("the agent is connected", func() bool { return w.nodeIDOfAgent("a") != "" })
		row, err := w.sharedStateMachine.Agent("a")
		if err != nil {
			t.Fatal(err)
		}
		err = w.nodes[0].relay.SendUserMessage(w.t.Context(), row, &wire.Post{Topic: "x"})
		if e, ok := errors.AsType[*job.Error](err); !ok || e.Code != "takes_no_messages" {
			t.Errorf("an agent without OnMessage: %v", err)
		}
	})
}
