package featuretest_test

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/testing/testenv"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"github.com/orrery-io/orrery/server/simtest"
)

// startCallAgent starts a node and an agent whose handlers read their input. The channel receives the
// errors of the "copy" handler.
func startCallAgent(sim *simtest.Cluster) (*client.Client, <-chan error) {
	c := sim.StartStandalone().Client
	ended := make(chan error, 10)
	sim.StartAgent(agent.Config{ID: "a"}, func(a *agent.Agent) {
		agent.Handle(a, "copy", func(_ context.Context, j *agent.Job[string]) (string, error) {
			buf := make([]byte, 100_000)
			for {
				n, err := j.Input().Read(buf)
				if err == io.EOF { //nolint:errorlint // Read returns io.EOF unwrapped
					return j.Args, nil
				}
				if err == nil {
					err = j.Send(bytes.Clone(buf[:n]))
				}
				if err != nil {
					ended <- err
					return "", err
				}
			}
		})
		agent.Handle(a, "sum", func(_ context.Context, j *agent.Job[int]) (int, error) {
			sum := j.Args
			for n, err := range agent.InputValues[int](j.RawJob) {
				if err != nil {
					return 0, err
				}
				sum += n
			}
			return sum, nil
		})
		agent.Handle(a, "deaf", func(context.Context, *agent.Job[job.JSON]) (string, error) { return "done", nil })
	})
	return c, ended
}

func TestCallStreamsBytesInBothDirections(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, _ := startCallAgent(sim)
		size := testenv.NormalOrLong(3<<20, 20<<20)
		sent, got, n := sha256.New(), sha256.New(), 0
		input := io.TeeReader(io.LimitReader(rand.NewChaCha8([32]byte{}), int64(size)), sent)
		for p, err := range c.Call(t.Context(), "copy", "grüße 🌍", client.CallOptions{Agent: "a", Input: input}) {
			mustSucceed(t, err)
			got.Write(p.DataBytes)
			n += len(p.DataBytes)
			if p.Reply != nil && string(p.Reply.Result) != `"grüße 🌍"` {
				t.Errorf("got reply %+v, want the payload echoed", p.Reply)
			}
		}
		if n != size || !bytes.Equal(sent.Sum(nil), got.Sum(nil)) {
			t.Errorf("the output differs from the input: got %d bytes, want %d", n, size)
		}
	})
}

func TestCallStreamsValues(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, _ := startCallAgent(sim)
		sum, err := client.Invoke[int](t.Context(), c, "sum", 1, client.CallOptions{Input: client.Values(slices.Values([]int{2, 3, 4}))})
		if err != nil || sum != 10 {
			t.Errorf("got sum %d, %v; want 10", sum, err)
		}
		_, err = client.Invoke[int](t.Context(), c, "sum", 1, client.CallOptions{Input: strings.NewReader("2\nx")})
		if e, ok := errors.AsType[*client.CallError](err); !ok || e.Reply.Error.Kind != "bad_input" {
			t.Errorf("non-numeric input: got %v, want bad_input", err)
		}
	})
}

func TestCallEndsWhileItsInputIsOpen(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, _ := startCallAgent(sim)
		in, out := io.Pipe()
		defer out.Close()
		if text, err := client.Invoke[string](t.Context(), c, "deaf", nil, client.CallOptions{Input: in}); err != nil || text != "done" {
			t.Errorf("got %q, %v; want done", text, err)
		}
	})
}

func TestCancelledCallInterruptsItsInput(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		c, ended := startCallAgent(sim)
		in, out := io.Pipe()
		defer out.Close()
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go func() { _, _ = out.Write([]byte("x")) }()
		for p, err := range c.Call(ctx, "copy", "", client.CallOptions{Agent: "a", Input: in}) {
			if err == nil && string(p.DataBytes) != "x" {
				t.Errorf("%+v", p)
			}
			cancel()
		}
		if err := receive(t, ended); !errors.Is(err, agent.ErrCancelled) {
			t.Errorf("the handler got %v, want ErrCancelled", err)
		}
	})
}

// TestCallsWorkWithoutQuorum kills two of three nodes, so that the cluster has no leader. An agent
// on the remaining node must keep serving calls, even after its heartbeats have gone unacknowledged
// for a long time. The agent must run jobs again once there is a leader.
func TestCallsWorkWithoutQuorum(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		nodes := sim.Start(3)
		c := nodes[0].Client
		sim.StartAgent(agent.Config{Addrs: []string{nodes[0].URL()}, ID: "stays"}, func(a *agent.Agent) {
			agent.Handle(a, "ping", func(context.Context, *agent.Job[any]) (any, error) { return "pong", nil })
		})
		nodes[1].Crash()
		nodes[2].Crash()
		time.Sleep(30 * time.Second) // two leases
		if got, err := client.Invoke[string](t.Context(), c, "ping", nil, client.CallOptions{Agent: "stays"}); got != "pong" {
			t.Fatalf("call without a quorum failed: %v", err)
		}
		nodes[1].Start()
		equal(t, succeeds(c.SubmitAndWait(t.Context(), api.Submission{Type: "ping"}))(t).State, job.Completed)
	})
}

func TestTypedCalls(t *testing.T) {
	t.Parallel()
	simtest.Run(t, func(t *testing.T, sim *simtest.Cluster) {
		node := sim.StartStandalone()
		for id, failure := range map[string]error{"good": nil, "bad": errors.New("broken")} {
			sim.StartAgent(agent.Config{ID: id}, func(a *agent.Agent) {
				agent.Handle(a, "count", func(_ context.Context, j *agent.Job[any]) (int, error) {
					return 3, errors.Join(j.Send(1), j.Send(2), failure)
				})
			})
			var parts []int
			var end error
			for n, err := range client.Stream[int](t.Context(), node.Client, "count", nil, client.CallOptions{Agent: id}) {
				if end = err; err == nil {
					parts = append(parts, n)
				}
			}
			if !slices.Equal(parts, []int{1, 2}) || (end == nil) != (failure == nil) {
				t.Errorf("agent %s: unexpected stream %v, error %v", id, parts, end)
			}
		}
		all, err := client.Broadcast[int](t.Context(), node.Client, "count", nil, client.CallOptions{})
		if err != nil || all.CalledAgentCount != 2 || all.Results["good"] != 3 || all.Failures["bad"] == nil {
			t.Errorf("got %+v, %v", all, err)
		}
	})
}
