package agentconn

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// TestGoSDK runs the Go SDK's agent against a hub. It covers a job that logs, a leader change
// before the result is acknowledged, and the agent's graceful shutdown.
func TestGoSDK(t *testing.T) {
	t.Parallel()
	forEachFormat(t, func(t *testing.T, f wire.Format) {
		fixture := newHubFixture(t)

		a, err := agent.New(agent.Config{Addrs: []string{fixture.server.URL}, HTTP: fixture.server.Client(), ID: "sdk", Slots: 2, Format: f, Log: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		type in struct{ Name string }
		agent.Handle(a, "greet", func(_ context.Context, j *agent.Job[in]) (string, error) {
			j.Logf("greeting %s", j.Args.Name)
			j.Progress(100, "done")
			return "hello " + j.Args.Name + " at " + j.Tick.Format(time.RFC3339) + " by " + j.Schedule, nil
		})
		ctx, cancel := context.WithCancel(t.Context())
		ran := make(chan error, 1)
		go func() { ran <- a.Run(ctx) }()

		up := fixture.leader.waitSessionUp(t)
		if up.Agent != "sdk" || up.OpenSessionHello.Capabilities[0].Type != "greet" || up.OpenSessionHello.Slots != 2 {
			t.Errorf("got hello %s, want agent sdk with capability greet and 2 slots", formatAsJSON(up.OpenSessionHello))
		}
		welcome := wire.Message{Welcome: &wire.Welcome{LeaseMillis: 15000, LeaseMarginMillis: 3000, HeartbeatIntervalMillis: 5000}}
		fixture.deliverToSession(up, welcome, wire.Message{Dispatch: &wire.Dispatch{
			Job: 7, Fence: 9, Type: "greet", Queue: "default", Attempt: 1, MaxAttempts: 1, Payload: job.JSON(`{"Name":"you"}`),
			Schedule: "nightly", PlannedTickMillis: 1798761600000,
		}})
		// The "until" helper reads the messages that the leader receives until one satisfies the
		// predicate. It returns that message, and the kinds of the messages that came before it.
		until := func(is func(wire.Message) bool) (wire.Message, map[string]bool) {
			before := map[string]bool{}
			for {
				for _, m := range fixture.leader.nextEnvelope(t).Messages {
					if is(m) {
						return m, before
					}
					before[m.Kind().String()] = true
				}
			}
		}
		isResult := func(m wire.Message) bool { return m.Result != nil }
		m, before := until(isResult)
		m.Result.RunMicros = 0
		assertJSONEqual(t, "result", m.Result, &wire.Result{Job: 7, Fence: 9, Outcome: "completed", HandlerResult: job.HandlerResult{Result: job.JSON(`"hello you at 2027-01-01T00:00:00Z by nightly"`)}, LastLogSeq: 1})
		if !before["ack"] || !before["log"] || !before["progress"] || before["start"] {
			t.Errorf("got kinds %v before the result, want ack, log and progress but no start", before)
		}

		fixture.hub.ReannounceSessions(t.Context())
		again := fixture.leader.waitSessionUp(t)
		assertJSONEqual(t, "outbox", again.OpenSessionHello.UnackedResults, []wire.AssignedAttempt{{Job: 7, Fence: 9}})
		fixture.deliverToSession(up, welcome)
		m, _ = until(isResult)
		fixture.deliverToSession(up, wire.Message{ResultAck: &wire.ResultAck{Job: m.Result.Job, Fence: m.Result.Fence, Accepted: true}})

		cancel()
		until(func(m wire.Message) bool { return m.Bye != nil })
		if err := <-ran; err != nil {
			t.Errorf("Agent.Run: %v", err)
		}
		if code := fixture.leader.waitSessionDown(t); code != "bye" {
			t.Errorf("got close code %s, want bye", code)
		}
	})
}
