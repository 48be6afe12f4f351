package relay

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// breakRandomConnsLoop closes random connections at random intervals until ctx ends.
func (s *simCluster) breakRandomConnsLoop(ctx context.Context, random *rand.Rand) {
	for ctx.Err() == nil {
		time.Sleep(time.Duration(random.IntN(300)) * time.Millisecond)
		from := byte("na"[random.IntN(2)]) // 'n' selects connections between nodes, 'a' those from agents
		s.network.closeMatchingConns(func(f, t string) bool { return f[0] == from && t[0] == 'n' && random.IntN(2) == 0 })
	}
}

// Every node calls the agents on all nodes while connections break. Each call must produce exactly
// one reply per agent: either the correct reply or a delivery failure.
func TestCallsUnderConnectionFaults(t *testing.T) {
	t.Parallel()
	runSimCluster(t, 3, func(c *simCluster) {
		var agents []*model.Agent
		for i, node := range c.nodes {
			id := fmt.Sprint("a", i)
			c.startAgent(id, 1, []string{node.url}, func(_ context.Context, j *agent.Job[job.JSON]) error {
				time.Sleep(50 * time.Millisecond)
				return agent.Permanent(errors.New(id + string(j.Args)))
			})
			c.waitUntil(id+" is connected", func() bool { return c.nodeIDOfAgent(id) != "" })
			row, err := c.sharedStateMachine.Agent(model.Key(id))
			if err != nil {
				t.Fatal(err)
			}
			agents = append(agents, row)
		}
		ctx, stop := context.WithTimeout(c.t.Context(), 5*time.Second)
		defer stop()
		var all sync.WaitGroup
		all.Go(func() { c.breakRandomConnsLoop(ctx, rand.New(rand.NewPCG(3, 4))) })
		var mu sync.Mutex
		good, bad := 0, 0
		for i := range 12 {
			all.Go(func() {
				for n := i; ctx.Err() == nil; n += 12 {
					payload := strconv.Itoa(n)
					replyCounts := map[model.Key]int{}
					err := c.nodes[i%3].relay.CallAgents(c.t.Context(), &agentconn.CallAgentsRequest{Agents: agents, Call: wire.Call{Type: "work", Payload: job.JSON(payload), TimeoutMillis: 5000}}, func(by model.Key, m *wire.Message) error {
						replyCounts[by]++
						mu.Lock()
						defer mu.Unlock()
						switch e := m.Reply.Error; {
						case e.Kind == "error" && e.Message == string(by)+payload:
							good++
						case e.Kind == "error":
							t.Errorf("call to %s with payload %s got the wrong reply %q", by, payload, e.Message)
						default: // a delivery failure, such as agent_gone or node_unreachable
							bad++
						}
						return nil
					})
					if err != nil || len(replyCounts) != 3 || replyCounts["a0"]+replyCounts["a1"]+replyCounts["a2"] != 3 {
						t.Errorf("call %s: got %v, %v; want one reply per agent", payload, replyCounts, err)
					}
					time.Sleep(10 * time.Millisecond) // a rejected call takes no virtual time, so sleep to keep the fake clock advancing
				}
			})
		}
		all.Wait()
		if good == 0 || bad == 0 {
			t.Errorf("got %d replies and %d delivery failures, want some of each", good, bad)
		}
	})
}

// This test reads a job's output from another node while connections break. The chunks must arrive
// in order. If output is lost, the chunk offsets must show a gap of exactly that size.
func TestOutputUnderConnectionFaults(t *testing.T) {
	t.Parallel()
	const parts, size = 1000, 1000
	runSimCluster(t, 3, func(cluster *simCluster) {
		cluster.startAgent("a", 1, []string{"http://n2", "http://n3"}, func(_ context.Context, j *agent.Job[job.JSON]) error {
			for i := range parts {
				if err := j.Send(bytes.Repeat(binary.BigEndian.AppendUint32(nil, uint32(i)), size/4)); err != nil {
					return err
				}
				time.Sleep(5 * time.Millisecond)
			}
			return nil
		})
		cluster.waitUntil("the agent is connected", func() bool { return cluster.nodeIDOfAgent("a") != "" })
		id := cluster.submit(model.Spec{MaxAttempts: 1})
		cluster.waitUntil("the job is running", func() bool { return cluster.getJob(id).LatestAttemptNumber() == 1 })
		ctx, stop := context.WithCancel(cluster.t.Context())
		var breaking sync.WaitGroup
		breaking.Go(func() { cluster.breakRandomConnsLoop(ctx, rand.New(rand.NewPCG(5, 6))) })

		opts := agentconn.OutputOptions{Job: id, Fence: cluster.getJob(id).Attempts[0].Fence}
		var read, missing int64
		for {
			over := cluster.getJob(id).State.Terminal()
			opts.AttemptEnded = over
			readCtx, cancel := context.WithTimeout(ctx, time.Second)
			err := cluster.nodes[0].relay.StreamOutput(readCtx, cluster.nodeIDOfAgentOrDefault("a", cluster.nodes[0].id), opts, func(c *wire.Chunk) error {
				if c.OutputOffset < opts.Offset {
					t.Errorf("got offset %d, want at least %d", c.OutputOffset, opts.Offset)
				}
				missing += c.OutputOffset - opts.Offset
				for i := 0; i < len(c.Bytes); i++ {
					at := c.OutputOffset + int64(i)
					if want := binary.BigEndian.AppendUint32(nil, uint32(at/size))[at%4]; c.Bytes[i] != want {
						t.Fatalf("byte %d is %d, want %d", at, c.Bytes[i], want)
					}
				}
				read += int64(len(c.Bytes))
				opts.Offset = c.OutputOffset + c.OutputLength()
				return nil
			})
			cancel()
			if over && err == nil {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		stop()
		breaking.Wait()
		sent := cluster.getJob(id).Attempts[0].OutputBytes
		missing += sent - opts.Offset
		if read == 0 || sent != parts*size || read+missing != sent {
			t.Errorf("read %d bytes and missed %d, want some read and a total of %d", read, missing, sent)
		}
		t.Logf("read %d bytes and missed %d", read, missing)
	})
}

// nodeIDOfAgentOrDefault returns the node that an agent is connected to, or the given default if
// the agent is not connected.
func (s *simCluster) nodeIDOfAgentOrDefault(id, other string) string {
	if node := s.nodeIDOfAgent(id); node != "" {
		return node
	}
	return other
}
