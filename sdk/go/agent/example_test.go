package agent_test

import (
	"context"
	"errors"
	"expvar"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// Email is the job's payload, and Receipt is its result.
type (
	Email   struct{ To, Subject string }
	Receipt struct{ ID string }
)

func Example() {
	node := startFakeNodeWithJob("email.send", `{"To":"ann@example.com","Subject":"Hello"}`)
	defer node.Close()

	a, err := agent.New(agent.Config{
		Addrs: []string{node.URL}, // for example, "http://127.0.0.1:7700"
		Name:  "mailer",
		Slots: 16,
		Log:   slog.New(slog.DiscardHandler),
	})
	if err != nil {
		fmt.Println(err)
		return
	}
	a.Use(logOutcome)
	agent.Handle(a, "email.send", func(ctx context.Context, j *agent.Job[Email]) (Receipt, error) {
		j.Logf("sending %q to %s", j.Args.Subject, j.Args.To)
		if !strings.Contains(j.Args.To, "@") {
			return Receipt{}, agent.Permanent(errors.New("invalid email address"))
		}
		j.Progress(50, "connected")
		return Receipt{ID: fmt.Sprintf("mail-%d-%d", j.ID, j.Attempt)}, ctx.Err()
	})

	// The fake node stops the agent after one job.
	// A real program would use signal.NotifyContext to stop on os.Interrupt.
	if err := a.Run(context.Background()); err != nil {
		fmt.Println(err)
	}
	// Output:
	// job 42: info sending "Hello" to ann@example.com
	// job 42: debug done type=email.send failed=false
	// job 42: completed {"ID":"mail-42-1"}
}

// logOutcome is middleware that writes the outcome of each attempt to the job's log.
func logOutcome(next agent.HandlerFunc) agent.HandlerFunc {
	return func(ctx context.Context, j *agent.RawJob) (any, error) {
		out, err := next(ctx, j)
		j.Log().Debug("done", "type", j.Type, "failed", err != nil)
		return out, err
	}
}

// This example adds middleware for tracing, metrics and logging. The tracing middleware passes on
// the trace context of the request that submitted the job. With OpenTelemetry, you would start a
// span from the same header.
func ExampleAgent_Use() {
	node := startFakeNodeWithJob("email.send", `{"To":"ann@example.com"}`)
	defer node.Close()
	a, err := agent.New(agent.Config{Addrs: []string{node.URL}, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		fmt.Println(err)
		return
	}

	type traceKey struct{}
	traced := func(next agent.HandlerFunc) agent.HandlerFunc {
		return func(ctx context.Context, j *agent.RawJob) (any, error) {
			return next(context.WithValue(ctx, traceKey{}, j.Traceparent), j)
		}
	}
	var ended expvar.Map // or a prometheus.CounterVec
	counted := agent.Observe(func(_ context.Context, j *agent.RawJob, o agent.HandlerOutcome) {
		ended.Add(j.Type+" "+o.Outcome, 1)
	})
	a.Use(traced, counted, agent.LogTo(slog.New(slog.DiscardHandler)))
	agent.Handle(a, "email.send", func(ctx context.Context, _ *agent.Job[Email]) (any, error) {
		return ctx.Value(traceKey{}), nil
	})

	_ = a.Run(context.Background())
	fmt.Println(ended.String())
	// Output:
	// job 42: completed "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01"
	// {"email.send completed": 1}
}

func ExampleError() {
	code := 2
	err := &agent.Error{Kind: "smtp", Message: "the mailbox is full", ExitCode: &code}
	fmt.Println(agent.RetryAfter(err, time.Hour))
	// Output: the mailbox is full
}

// startFakeNodeWithJob simulates a cluster with one pending job.
func startFakeNodeWithJob(typ, payload string) *httptest.Server {
	return httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: wire.Subprotocols()})
		if err != nil {
			return
		}
		defer ws.CloseNow()
		reply := func(msgs ...wire.Message) {
			if frame, err := wire.AppendFrame(nil, wire.Msgpack, msgs); err == nil {
				_ = ws.Write(r.Context(), websocket.MessageBinary, frame)
			}
		}
		for {
			_, frame, err := ws.Read(r.Context())
			if err != nil {
				return
			}
			msgs, err := wire.DecodeFrame(wire.Msgpack, frame, wire.DecodeLimits{})
			if err != nil {
				return
			}
			for _, m := range msgs {
				switch {
				case m.Hello != nil:
					reply(wire.Message{Welcome: &wire.Welcome{SessionID: "s", LeaseMillis: 600_000, LeaseMarginMillis: 3000, HeartbeatIntervalMillis: 200_000}},
						wire.Message{Dispatch: &wire.Dispatch{
							Job: 42, Fence: 1, Type: typ, Attempt: 1, MaxAttempts: 5, Payload: job.JSON(payload),
							Traceparent: "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01",
						}})
				case m.Log != nil:
					for _, l := range m.Log.Lines {
						fmt.Printf("job %d: %s %s\n", m.Log.Job, l.Level, l.Text)
					}
				case m.Result != nil:
					fmt.Printf("job %d: %s %s\n", m.Result.Job, m.Result.Outcome, m.Result.Result)
					reply(wire.Message{ResultAck: &wire.ResultAck{Job: m.Result.Job, Fence: m.Result.Fence, Accepted: true}},
						wire.Message{Drain: &wire.Drain{}})
				}
			}
		}
	}))
}
