package agentconn_test

import (
	"context"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/agentconn"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/nettest"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// TestGoAgent connects the Go SDK's agent to a real hub. Only the leader is simulated.
func TestGoAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		toLeader := make(chan wire.Envelope, 1000)
		hub := agentconn.New(agentconn.Config{NodeID: "n1", SendToLeader: func(envs []wire.Envelope) {
			for _, e := range envs {
				toLeader <- e
			}
		}})
		ctx, cancel := context.WithCancel(context.Background()) //nolint:usetesting // cancelled below
		ended := make(chan error, 1)
		go func() { ended <- hub.Run(ctx) }()
		server := nettest.StartServer(t, hub.Handler(agentconn.Authorization{}))

		next := func(label string, is func(*wire.Envelope) bool) wire.Envelope {
			t.Helper()
			for {
				select {
				case e := <-toLeader:
					if is(&e) {
						return e
					}
				case <-time.After(30 * time.Second):
					t.Fatalf("timed out waiting for the %s", label)
				}
			}
		}
		has := func(is func(*wire.Message) bool) func(*wire.Envelope) bool {
			return func(e *wire.Envelope) bool {
				for i := range e.Messages {
					if is(&e.Messages[i]) {
						return true
					}
				}
				return false
			}
		}
		isUp := func(e *wire.Envelope) bool { return e.OpenSessionHello != nil }
		isResult := has(func(m *wire.Message) bool { return m.Result != nil })

		a, err := agent.New(agent.Config{Addrs: []string{server.URL}, HTTP: server.Client(), ID: "a1", Slots: 2, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		started, release, stopped := make(chan *agent.Job[job.JSON], 2), make(chan struct{}), make(chan struct{}, 2)
		agent.Handle(a, "hold", func(ctx context.Context, j *agent.Job[job.JSON]) (string, error) {
			started <- j
			select {
			case <-release:
				return "done", nil
			case <-ctx.Done():
				stopped <- struct{}{}
				return "", ctx.Err()
			}
		})
		run := make(chan error, 1)
		go func() { run <- a.Run(context.Background()) }() //nolint:usetesting // Close ends it
		t.Cleanup(func() { _ = a.Close() })
		welcome := wire.Message{Welcome: &wire.Welcome{SessionID: "s", NodeID: "n1", ClusterID: "c", LeaseMillis: 15_000, LeaseMarginMillis: 3000, HeartbeatIntervalMillis: 5000}}
		dispatch := func(id job.ID) wire.Message {
			return wire.Message{Dispatch: &wire.Dispatch{Job: id, Fence: 5, Type: "hold", Queue: "default", Attempt: 1, MaxAttempts: 5, CreatedUnixMillis: 1}}
		}
		up := next("hello", isUp)
		deliver := func(msgs ...wire.Message) {
			hub.Deliver([]wire.Envelope{{Session: up.Session, Node: up.Node, Agent: up.Agent, Messages: msgs}})
		}
		deliver(welcome)
		deliver(dispatch(1), dispatch(2))
		next("ack", has(func(m *wire.Message) bool { return m.Ack != nil && m.Ack.Job == 2 }))
		(<-started).Logf("hello")
		<-started
		release <- struct{}{}
		first := next("result", isResult)

		// After a leader change, the hub must report the agent's current attempts, and the agent must
		// resend its result.
		hub.ReannounceSessions(t.Context())
		again := next("re-announced hello", isUp)
		if len(again.OpenSessionHello.AssignedAttempts) != 1 || len(again.OpenSessionHello.UnackedResults) != 1 || again.Session != up.Session {
			t.Errorf("new leader received %+v, want one assigned attempt and one unacknowledged result in the same session", again.OpenSessionHello)
		}
		deliver(welcome)
		next("resent result", isResult)
		for _, m := range first.Messages {
			if m.Result != nil {
				deliver(wire.Message{ResultAck: &wire.ResultAck{Job: m.Result.Job, Fence: m.Result.Fence, Accepted: true}})
			}
		}
		next("heartbeat", has(func(m *wire.Message) bool { return m.Heartbeat != nil && len(m.Heartbeat.AssignedAttempts) == 1 }))

		// The node shuts down gracefully, and the agent keeps running its job.
		cancel()
		if err := <-ended; err != nil {
			t.Errorf("Hub.Run: %v", err)
		}
		down := next("end of the session", func(e *wire.Envelope) bool { return e.CloseSessionError != nil })
		if code := down.CloseSessionError.Code; code != "shutdown" {
			t.Errorf("the session ended with %q, want shutdown", code)
		}
		if len(stopped) != 0 || len(run) != 0 {
			t.Errorf("%d handlers were stopped, and Run returned %d times; want neither", len(stopped), len(run))
		}
	})
}
