package relay

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// Any node can call the agents on all nodes, even when there is no leader.
func TestCallsReachAgentsOnEveryNode(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 3, func(c *simCluster) {
		var agents []*model.Agent
		for i, n := range c.nodes {
			id := fmt.Sprint("a", i)
			c.startAgent(id, 1, []string{n.url}, func(_ context.Context, j *agent.Job[job.JSON]) error {
				j.Logf("%s at %s", j.Args, id)
				if !j.IsCall() || j.ID != 0 {
					t.Errorf("handler got job %d, want a call without a job ID", j.ID)
				}
				return agent.Permanent(errors.New(id))
			})
			c.waitUntil(id+" is connected", func() bool { return c.nodeIDOfAgent(id) != "" })
			row, err := c.sharedStateMachine.Agent(model.Key(id))
			if err != nil {
				t.Fatal(err)
			}
			agents = append(agents, row)
		}
		c.setLeader(nil)
		for _, n := range c.nodes {
			chunkCounts := map[string]int{}
			err := n.relay.CallAgents(c.t.Context(), &agentconn.CallAgentsRequest{Agents: agents, Call: wire.Call{Type: "work", Payload: job.JSON(`"hello"`), TimeoutMillis: 1000}}, func(by model.Key, m *wire.Message) error {
				switch {
				case m.Chunk != nil && m.Chunk.LogLine != nil:
					chunkCounts[m.Chunk.LogLine.Text]++
				case m.Reply != nil:
					chunkCounts[string(by)+" replied "+m.Reply.Outcome+" "+m.Reply.Error.Message]++
				}
				return nil
			})
			if err != nil || len(chunkCounts) != 6 || chunkCounts[`"hello" at a1`] != 1 || chunkCounts["a2 replied failed a2"] != 1 {
				t.Errorf("call from %s: got %v, %v; want one log line and one reply per agent", n.id, chunkCounts, err)
			}
		}
		// Call an agent whose record names a node that the agent is not connected to. The call must
		// produce a failure reply.
		gone := *agents[1]
		gone.ID = "gone"
		if err := c.nodes[0].relay.CallAgents(c.t.Context(), &agentconn.CallAgentsRequest{Agents: []*model.Agent{&gone}, Call: wire.Call{Type: "work"}}, func(_ model.Key, m *wire.Message) error {
			if m.Reply.Error.Kind != "agent_not_connected" {
				t.Errorf("%+v", m.Reply.Error)
			}
			return nil
		}); err != nil {
			t.Error(err)
		}
	})
}

// A slow caller on one node must slow down a fast handler on another node. When the caller gives
// up, the handler must be cancelled.
func TestRemoteCallAppliesBackpressure(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 2, func(c *simCluster) {
		var sent atomic.Int64
		ended := make(chan error, 1)
		c.startAgent("a", 1, []string{c.nodes[1].url}, func(ctx context.Context, j *agent.Job[job.JSON]) error {
			part := bytes.Repeat([]byte{'x'}, 32<<10)
			for {
				if err := j.Send(part); err != nil {
					ended <- context.Cause(ctx)
					return err
				}
				sent.Add(int64(len(part)))
			}
		})
		c.waitUntil("the agent is connected", func() bool { return c.nodeIDOfAgent("a") != "" })
		row, err := c.sharedStateMachine.Agent("a")
		if err != nil {
			t.Fatal(err)
		}
		cancel, read := errors.New("enough"), 0
		err = c.nodes[0].relay.CallAgents(c.t.Context(), &agentconn.CallAgentsRequest{Agents: []*model.Agent{row}, Call: wire.Call{Type: "work"}}, func(_ model.Key, m *wire.Message) error {
			synctest.Wait()
			if ahead := int(sent.Load()) - read; ahead > 3<<20 { // the largest reply window is 2 MiB, and buffers hold a little more
				t.Errorf("the handler is %d bytes ahead of the caller, want at most 3 MiB", ahead)
				return cancel
			}
			if read += len(m.Chunk.Bytes); read > 8<<20 {
				return cancel
			}
			return nil
		})
		if !errors.Is(err, cancel) {
			t.Errorf("got error %v, want the callback's error", err)
		}
		select {
		case why := <-ended:
			if !errors.Is(why, agent.ErrCancelled) || !strings.Contains(why.Error(), "no longer waiting") {
				t.Errorf("handler was stopped with %v, want a cancellation by the caller", why)
			}
		case <-time.After(time.Minute):
			t.Error("the handler is still running after the caller gave up")
		}
	})
}

// Agents on two nodes receive the same input, at the pace of the slowest agent.
func TestCallInputReachesAllNodes(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 2, func(c *simCluster) {
		const parts, size = 200, 32 << 10
		var mu sync.Mutex
		read := map[string]int{}
		step := make(chan struct{})
		var agents []*model.Agent
		for i, id := range []string{"here", "there", "slow"} {
			c.startAgent(id, 1, []string{c.nodes[i%2].url}, func(_ context.Context, j *agent.Job[job.JSON]) error {
				buf := make([]byte, size)
				for n := 0; ; n++ {
					if id == "slow" {
						<-step
					}
					if _, err := io.ReadFull(j.Input(), buf); err != nil {
						return fmt.Errorf("%d parts: %w", n, err)
					}
					if buf[0] != byte(n) || buf[size-1] != byte(n) {
						t.Errorf("%s: part %d contains byte %d, want its own index", id, n, buf[0])
					}
					mu.Lock()
					read[id] = n + 1
					mu.Unlock()
				}
			})
			c.waitUntil(id+" is connected", func() bool { return c.nodeIDOfAgent(id) != "" })
			row, err := c.sharedStateMachine.Agent(model.Key(id))
			if err != nil {
				t.Fatal(err)
			}
			agents = append(agents, row)
		}
		in := agentconn.NewCallInput()
		go func() {
			for i := range parts {
				if err := in.Put(c.t.Context(), wire.Chunk{Bytes: bytes.Repeat([]byte{byte(i)}, size)}); err != nil {
					t.Error(err)
				}
			}
			in.End()
		}()
		go func() {
			for i := range parts + 1 {
				synctest.Wait()
				mu.Lock()
				if ahead := max(read["here"], read["there"]) - i; ahead > 100 {
					t.Errorf("other agents are %d parts ahead of the slowest, want at most 100", ahead)
				}
				mu.Unlock()
				step <- struct{}{}
			}
		}()
		replies := 0
		err := c.nodes[0].relay.CallAgents(c.t.Context(), &agentconn.CallAgentsRequest{Agents: agents, Call: wire.Call{Type: "work", StreamsInput: true}, Input: in}, func(by model.Key, m *wire.Message) error {
			if m.Reply == nil || m.Reply.Error == nil || m.Reply.Error.Message != fmt.Sprint(parts, " parts: EOF") {
				t.Errorf("%s: %+v", by, m.Reply)
			}
			replies++
			return nil
		})
		if err != nil || replies != 3 {
			t.Errorf("got %d replies, %v; want 3", replies, err)
		}
	})
}
