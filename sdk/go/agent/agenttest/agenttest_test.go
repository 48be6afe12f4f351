package agenttest_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/agent/agenttest"
)

type email struct{ To string }

func sendEmail(_ context.Context, j *agent.Job[email]) (string, error) {
	j.Logf("to %s, attempt %d", j.Args.To, j.Attempt)
	switch j.Args.To {
	case "":
		return "", agent.Permanent(&agent.Error{Kind: "smtp", Message: "no address"})
	case "nobody":
		return "", agent.RetryAfter(errors.New("try later"), time.Minute)
	case "later":
		return "", agent.Snooze(5 * time.Minute)
	case "boom":
		panic("boom")
	}
	j.Progress(50, "connected")
	return "sent", nil
}

func TestRun(t *testing.T) {
	tests := []struct {
		name    string
		payload any
		state   string
		failure agenttest.Failure
	}{
		{"completes", email{"ada"}, "completed", agenttest.Failure{}},
		{"fails permanently", email{}, "failed", agenttest.Failure{Kind: "smtp", Message: "no address", Permanent: true}},
		{"requests a retry delay", email{"nobody"}, "failed", agenttest.Failure{Kind: "error", Message: "try later", RetryAfter: time.Minute}},
		{"snoozes", email{"later"}, "snoozed", agenttest.Failure{Kind: "snoozed", Message: "snoozed for 5m0s"}},
		{"panics", email{"boom"}, "failed", agenttest.Failure{Kind: "panic", Message: "boom"}},
		{"payload has the wrong type", 7, "failed", agenttest.Failure{
			Kind: "bad_payload", Message: "the payload has a JSON number where the handler expects an object",
		}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := agenttest.Run(t, sendEmail, agenttest.Job{Payload: tt.payload, Attempt: 2})
			var f agenttest.Failure
			if got.Failure != nil {
				f = *got.Failure
				f.Stack = ""
			}
			if got.State != tt.state || f != tt.failure {
				t.Fatalf("unexpected outcome %+v with failure %+v", got, f)
			}
			if tt.state != "completed" {
				if _, err := agenttest.Result[string](got); err == nil {
					t.Error("Result returned no error for an attempt that did not complete")
				}
				return
			}
			if r, err := agenttest.Result[string](got); r != "sent" || err != nil {
				t.Errorf("got result %q, error %v; want \"sent\"", r, err)
			}
			if len(got.Logs) != 1 || got.Logs[0].Text != "to ada, attempt 2" || len(got.Progress) != 1 || got.Progress[0].Percent != 50 {
				t.Errorf("unexpected logs or progress in %+v", got)
			}
		})
	}
}

func TestRunWithCheckpoint(t *testing.T) {
	count := func(ctx context.Context, j *agent.Job[struct{}]) (int, error) {
		for n := len(j.LastCheckpoint) + 1; n <= 3; n++ {
			if err := j.Checkpoint(ctx, bytes.Repeat([]byte{'x'}, n)); err != nil {
				return 0, err
			}
			if n == 2 {
				return 0, errors.New("interrupted")
			}
		}
		return len(j.LastCheckpoint), j.Checkpoint(ctx, make([]byte, job.MaxCheckpointBytes+1))
	}
	first := agenttest.Run(t, count, agenttest.Job{})
	if first.State != "failed" || string(first.Checkpoint) != "xx" {
		t.Fatalf("%+v", first)
	}
	second := agenttest.Run(t, count, agenttest.Job{Attempt: 2, LastCheckpoint: first.Checkpoint})
	if string(second.Checkpoint) != "xxx" || second.Failure == nil || !strings.Contains(second.Failure.Message, "the limit is 262144") {
		t.Errorf("%+v, %+v", second, second.Failure)
	}
}

// TestAttemptInterruptions covers every way in which a handler can be cancelled.
func TestAttemptInterruptions(t *testing.T) {
	tests := []struct {
		name  string
		job   agenttest.Job
		stop  func(*agenttest.Attempt)
		cause error
		state string
		after time.Duration
	}{
		{"timeout", agenttest.Job{Timeout: time.Hour}, func(*agenttest.Attempt) {}, agent.ErrTimeout, "timed_out", time.Hour},
		{"cancel", agenttest.Job{}, func(at *agenttest.Attempt) { at.Cancel("not needed") }, agent.ErrCancelled, "cancelled", 0},
		{"drop", agenttest.Job{}, (*agenttest.Attempt).Drop, agent.ErrDropped, "", 0},
		{"stop", agenttest.Job{}, (*agenttest.Attempt).Stop, agent.ErrStopped, "", 0},
		{"lease", agenttest.Job{Lease: time.Minute}, func(at *agenttest.Attempt) {
			<-at.Started()
			synctest.Wait() // let the agent send the log line first
			at.LoseLease()
			time.Sleep(50 * time.Second) // simulated time, long enough for the lease to expire
		}, agent.ErrLeaseLost, "", 48 * time.Second},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				var cause error
				var after time.Duration
				at := agenttest.Start(t, func(ctx context.Context, j *agent.Job[email]) (string, error) {
					j.Logf("begun")
					<-ctx.Done()
					cause, after = context.Cause(ctx), time.Since(start)
					return "", ctx.Err()
				}, tt.job)
				tt.stop(at)
				got := at.Wait()
				if !errors.Is(cause, tt.cause) || got.State != tt.state {
					t.Fatalf("unexpected cancellation cause %v or outcome %+v", cause, got)
				}
				if len(got.Logs) != 1 {
					t.Errorf("got log %+v, want one line", got.Logs)
				}
				if after < tt.after || after > tt.after+time.Second {
					t.Errorf("handler was cancelled after %v, want %v", after, tt.after)
				}
			})
		})
	}
}

// TestRunAsCall checks that the parts of a call's response arrive in order and that cancelling the
// call stops the handler.
func TestRunAsCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		count := func(ctx context.Context, j *agent.Job[int]) (string, error) {
			j.Logf("counting")
			j.Progress(10, "begun")
			for i := range j.Args {
				if err := j.Send(i); err != nil {
					return "", err
				}
			}
			if j.Args == 0 {
				<-ctx.Done()
				return "", context.Cause(ctx)
			}
			return "done", j.Send([]byte{1, 2})
		}
		const many = 10_000 // exceeds the initial flow control credit
		got := agenttest.Run(t, count, agenttest.Job{IsCall: true, Payload: many})
		if r, err := agenttest.Result[string](got); r != "done" || err != nil {
			t.Errorf("got %q, %v", r, err)
		}
		if len(got.Parts) != many+1 || string(got.Parts[many-1].Data) != "9999" || !bytes.Equal(got.Parts[many].Bytes, []byte{1, 2}) {
			t.Errorf("got %d parts, with the wrong count or content", len(got.Parts))
		}
		if len(got.Logs) != 1 || len(got.Progress) != 1 {
			t.Errorf("got %d log lines and %d progress reports, want 1 of each", len(got.Logs), len(got.Progress))
		}
		at := agenttest.Start(t, count, agenttest.Job{IsCall: true, Payload: 0})
		at.Cancel("the caller disconnected")
		if got := at.Wait(); got.State != "cancelled" {
			t.Errorf("got %+v", got)
		}
		if got := agenttest.Run(t, count, agenttest.Job{IsCall: true, Payload: 0, Timeout: time.Hour}); got.State != "timed_out" {
			t.Errorf("got %+v", got)
		}
		// Interrupt the call in two ways. After Stop, the agent still replies to the caller, so the
		// state is "cancelled". After LoseLease, the agent is disconnected and cannot reply, so the
		// state is empty.
		for want, end := range map[string]func(*agenttest.Attempt){"cancelled": (*agenttest.Attempt).Stop, "": (*agenttest.Attempt).LoseLease} {
			at = agenttest.Start(t, count, agenttest.Job{IsCall: true, Payload: 0})
			end(at)
			if got := at.Wait(); got.State != want {
				t.Errorf("got %+v", got)
			}
		}
	})
}

// TestStartAgent checks that middleware runs and that an unfinished attempt is cleaned up when the
// test ends.
func TestStartAgent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := func(a *agent.Agent) {
			a.Use(func(next agent.HandlerFunc) agent.HandlerFunc {
				return func(ctx context.Context, j *agent.RawJob) (any, error) {
					out, err := next(ctx, j)
					return fmt.Sprint(out, "!"), err
				}
			})
			agent.Handle(a, "mail", sendEmail)
		}
		got := agenttest.StartAgent(t, agent.Config{}, begin, agenttest.Job{Type: "mail", Payload: email{"ada"}}).Wait()
		if r, err := agenttest.Result[string](got); r != "sent!" || err != nil {
			t.Errorf("got %q, %v", r, err)
		}
		agenttest.Start(t, func(ctx context.Context, _ *agent.Job[email]) (any, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		}, agenttest.Job{})
	})
}

// TestResultBytes checks that Result[[]byte] returns the binary result or the undecoded JSON, as
// client.Result does.
func TestResultBytes(t *testing.T) {
	for _, o := range []agenttest.Outcome{
		{State: "completed", Result: job.JSON(`{"a":1}`)},
		{State: "completed", ResultBytes: []byte(`{"a":1}`)},
	} {
		if got, err := agenttest.Result[[]byte](o); err != nil || string(got) != `{"a":1}` {
			t.Errorf("%+v: got %q, %v", o, got, err)
		}
	}
	raw := agenttest.Outcome{State: "completed", ResultBytes: []byte{1}}
	if got, err := agenttest.Result[string](raw); err == nil {
		t.Errorf("decoding a binary result into a string returned %q, want an error", got)
	}
}

func TestHandlerDeadlineAroundWaitIsRejected(t *testing.T) {
	limit := func(next agent.HandlerFunc) agent.HandlerFunc {
		return func(ctx context.Context, j *agent.RawJob) (any, error) {
			ctx, cancel := context.WithTimeout(ctx, time.Minute)
			defer cancel()
			return next(ctx, j)
		}
	}
	handler := func(ctx context.Context, _ *agent.Job[any]) (any, error) {
		_, _ = agent.WaitFor(ctx, "outer deadline", "go")
		ctx, cancel := context.WithTimeout(ctx, 8*time.Second)
		defer cancel()
		_, _ = agent.WaitForTimeout(ctx, "own timeout", "none", time.Hour)
		return agent.WaitFor(ctx, "approval", "approved")
	}
	register := func(a *agent.Agent) {
		a.Use(limit)
		agent.Handle(a, "test", handler)
	}
	synctest.Test(t, func(t *testing.T) {
		j := agenttest.Job{Timeout: time.Hour, Signals: map[string][]any{"go": {agenttest.After(time.Hour, nil)}}}
		got := agenttest.StartAgent(t, agent.Config{}, register, j).Wait()
		if f := got.Failure; f == nil || !f.Permanent || !strings.Contains(f.Message, `"approval" has a context deadline`) {
			t.Errorf("got state %q and failure %+v, want a permanent failure of the last wait", got.State, f)
		}
	})
}

func TestRunWithFailureHandler(t *testing.T) {
	onFailure := func(_ context.Context, j *agent.Job[email]) (string, error) {
		return fmt.Sprint(j.Args.To, " ", j.FailureOf.ID, " ", j.FailureOf.State, " ", j.FailureOf.Error.Message, " ", j.CorrelationID, " ", j.MaxAttempts), nil
	}

	o := agenttest.RunWithFailureHandler(t, sendEmail, onFailure, agenttest.Job{ID: 7, CorrelationID: "order-7", Payload: email{To: "nobody"}})
	if got, err := agenttest.Result[string](*o.FailureHandler); err != nil || got != "nobody 7 failed try later order-7 25" {
		t.Errorf("got %q, %v", got, err)
	}
	if o := agenttest.RunWithFailureHandler(t, sendEmail, onFailure, agenttest.Job{Payload: email{To: "later"}}); o.FailureHandler != nil {
		t.Errorf("the failure handler ran after a snooze")
	}
}

func TestOrderingKeyRaisesDefaultAttempts(t *testing.T) {
	t.Parallel()
	handler := func(_ context.Context, j *agent.Job[any]) (int, error) { return j.MaxAttempts, nil }
	for want, j := range map[int]agenttest.Job{5: {}, 20: {OrderingKey: "k"}, 3: {OrderingKey: "k", MaxAttempts: 3}} {
		if got, err := agenttest.Result[int](agenttest.Run(t, handler, j)); got != want || err != nil {
			t.Errorf("got %d attempts and the error %v, want %d attempts", got, err, want)
		}
	}
}
