package agent

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

type greetingPayload struct {
	Name string `json:"name"`
	Age  int    `json:"age"`
}

func TestAttempt(t *testing.T) {
	huge := strings.Repeat("x", job.MaxPayloadBytes)
	exit := 3
	for _, tt := range []struct {
		name    string
		handle  func(*Agent)
		mods    []func(*wire.Dispatch)
		outcome string
		result  string
		kind    string
		message string // expected substring
		check   func(*testing.T, *wire.Result)
	}{
		{
			name: "a result is encoded as JSON without escaping HTML",
			handle: func(a *Agent) {
				Handle(a, "t", func(_ context.Context, j *Job[greetingPayload]) (map[string]string, error) {
					return map[string]string{"hello": "<" + j.Args.Name + ">"}, nil
				})
			},
			mods:    []func(*wire.Dispatch){withPayload(`{"name":"Ann","age":4,"unknown":true}`)},
			outcome: "completed", result: `{"hello":"<Ann>"}`,
		},
		{
			name: "an absent payload is the zero value",
			handle: func(a *Agent) {
				Handle(a, "t", func(_ context.Context, j *Job[greetingPayload]) (int, error) { return j.Args.Age, nil })
			},
			outcome: "completed", result: `0`,
		},
		{
			name: "raw JSON passes untouched",
			handle: func(a *Agent) {
				Handle(a, "t", func(_ context.Context, j *Job[job.JSON]) (json.RawMessage, error) {
					return json.RawMessage(j.Args), nil
				})
			},
			mods:    []func(*wire.Dispatch){withPayload(`{"b": 1,  "a":2}`)},
			outcome: "completed", result: `{"b": 1,  "a":2}`,
		},
		{
			name: "bytes pass untouched",
			handle: func(a *Agent) {
				Handle(a, "t", func(_ context.Context, j *Job[[]byte]) ([]byte, error) { return j.Args, nil })
			},
			mods:    []func(*wire.Dispatch){func(d *wire.Dispatch) { d.PayloadBytes = []byte{0, 255} }},
			outcome: "completed",
			check: func(t *testing.T, r *wire.Result) {
				expectEqual(t, "bytes", string(r.ResultBytes), "\x00\xff")
			},
		},
		{
			name: "a payload of the wrong type",
			handle: func(a *Agent) {
				Handle(a, "t", func(_ context.Context, j *Job[greetingPayload]) (int, error) { return 0, nil })
			},
			mods:    []func(*wire.Dispatch){withPayload(`{"name":"Ann","age":"four"}`)},
			outcome: "failed", kind: "bad_payload", message: `the payload has a JSON string in "age" where the handler expects an integer within range`,
			check: func(t *testing.T, r *wire.Result) {
				expectEqual(t, "permanent", r.Error.Permanent, false)
				expectEqual(t, "base kinds", strings.Join(r.Error.BaseKinds, ","), "handler_not_started")
			},
		},
		{
			name: "a payload with a new field",
			handle: func(a *Agent) {
				Handle(a, "t", func(_ context.Context, j *Job[greetingPayload]) (int, error) { return 0, nil })
			},
			mods:    []func(*wire.Dispatch){withPayload(`{"name":"Ann","locale":"de"}`)},
			outcome: "completed", result: "0",
		},
		{
			name: "a binary payload for a JSON handler",
			handle: func(a *Agent) {
				Handle(a, "t", func(_ context.Context, j *Job[greetingPayload]) (int, error) { return 0, nil })
			},
			mods:    []func(*wire.Dispatch){func(d *wire.Dispatch) { d.PayloadBytes = []byte{1} }},
			outcome: "failed", kind: "bad_payload", message: "raw bytes", check: assertPermanent,
		},
		{
			name: "an ordinary error",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (int, error) { return 0, errors.New("no luck") })
			},
			outcome: "failed", kind: "error", message: "no luck",
		},
		{
			name: "an error with details, wrapped",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (int, error) {
					return 0, fmt.Errorf("run: %w", RetryAfter(&Error{Kind: "exit", Message: "went wrong", ExitCode: &exit}, 1500*time.Microsecond))
				})
			},
			outcome: "failed", kind: "exit", message: "run: went wrong",
			check: func(t *testing.T, r *wire.Result) {
				expectEqual(t, "exit code", *r.Error.ExitCode, 3)
				expectEqual(t, "delay", r.Error.RetryAfterMillis, 2)
				expectEqual(t, "permanent", r.Error.Permanent, false)
			},
		},
		{
			name: "a snooze",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (int, error) {
					return 0, fmt.Errorf("not there yet: %w", Snooze(1500*time.Microsecond))
				})
			},
			outcome: "snoozed", kind: "snoozed", message: "not there yet: snoozed for 1.5ms",
			check: func(t *testing.T, r *wire.Result) { expectEqual(t, "wait", r.SnoozeMillis, 2) },
		},
		{
			name: "a permanent snooze is a failure",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (int, error) { return 0, Permanent(Snooze(time.Second)) })
			},
			outcome: "failed", kind: "error", message: "snoozed for 1s", check: assertPermanent,
		},
		{
			name: "a panic",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (int, error) { panic("oh dear") })
			},
			outcome: "failed", kind: "panic", message: "oh dear",
			check: func(t *testing.T, r *wire.Result) {
				if !strings.Contains(r.Error.Stack, "TestAttempt") {
					t.Errorf("the stack trace does not include the handler:\n%s", r.Error.Stack)
				}
			},
		},
		{
			name: "a handler that calls runtime.Goexit",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (int, error) { runtime.Goexit(); return 0, nil })
			},
			outcome: "failed", kind: "panic", message: "Goexit",
		},
		{
			name: "a result that is too large",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (string, error) { return huge, nil })
			},
			outcome: "completed", check: assertDiscarded("the limit is 1048576"),
		},
		{
			name: "a result of the largest size",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (string, error) { return huge[2:], nil })
			},
			outcome: "completed", result: `"` + huge[2:] + `"`,
		},
		{
			name: "a result that can't be encoded",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (any, error) { return make(chan int), nil })
			},
			outcome: "completed", check: assertDiscarded("cannot be encoded"),
		},
		{
			name: "a result that isn't JSON",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (job.JSON, error) { return job.JSON("{"), nil })
			},
			outcome: "completed", check: assertDiscarded("not valid JSON"),
		},
		{
			name: "a result that is nested too deeply",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (job.JSON, error) {
					return job.JSON(strings.Repeat("[", 65) + strings.Repeat("]", 65)), nil
				})
			},
			outcome: "completed", check: assertDiscarded("65 levels"),
		},
		{
			name: "a marshaler that panics",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (panickingMarshaler, error) { return panickingMarshaler{}, nil })
			},
			outcome: "completed", check: assertDiscarded("rude"),
		},
		{
			name: "a timeout",
			handle: func(a *Agent) {
				Handle(a, "t", func(ctx context.Context, _ *Job[job.JSON]) (int, error) {
					<-ctx.Done()
					return 0, fmt.Errorf("read: %w", ctx.Err())
				})
			},
			mods:    []func(*wire.Dispatch){func(d *wire.Dispatch) { d.TimeoutMillis = 2000 }},
			outcome: "timed_out", kind: "timeout", message: "longer than its timeout",
		},
		{
			name: "success after an unnoticed timeout",
			handle: func(a *Agent) {
				Handle(a, "t", func(context.Context, *Job[job.JSON]) (int, error) {
					time.Sleep(2200 * time.Millisecond)
					return 7, nil
				})
			},
			mods:    []func(*wire.Dispatch){func(d *wire.Dispatch) { d.TimeoutMillis = 2000 }},
			outcome: "completed", result: "7",
		},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startAgent(t, Config{Slots: 1}, tt.handle)
				c := n.acceptAndWelcome()
				// Run two jobs in a row. The second job checks that the first one released its
				// slot.
				for id := job.ID(1); id <= 2; id++ {
					c.send(dispatchMessage(id, 10, "t", tt.mods...))
					time.Sleep(2500 * time.Millisecond)
					r := c.takeOnlyResult()
					c.send(wire.Message{ResultAck: &wire.ResultAck{Job: id, Fence: 10, Accepted: true}})
					expectEqual(t, "job", r.Job, id)
					expectEqual(t, "fence", r.Fence, 10)
					if r.Error != nil {
						t.Logf("failure: %s: %s", r.Error.Kind, r.Error.Message)
						expectEqual(t, "kind", r.Error.Kind, tt.kind)
						if !strings.Contains(r.Error.Message, tt.message) {
							t.Errorf("message: got %q, want %q in it", r.Error.Message, tt.message)
						}
					}
					expectEqual(t, "outcome", r.Outcome, tt.outcome)
					expectEqual(t, "result", string(r.Result), tt.result)
					if tt.check != nil {
						tt.check(t, r)
					}
				}
			})
		})
	}
}

func assertPermanent(t *testing.T, r *wire.Result) {
	t.Helper()
	expectEqual(t, "permanent", r.Error.Permanent, true)
}

func assertDiscarded(reason string) func(*testing.T, *wire.Result) {
	return func(t *testing.T, r *wire.Result) {
		t.Helper()
		if !r.ResultDiscarded || !strings.Contains(r.Warning, reason) {
			t.Errorf("got discarded=%t and the warning %q, want %q", r.ResultDiscarded, r.Warning, reason)
		}
	}
}

type panickingMarshaler struct{}

func (panickingMarshaler) MarshalJSON() ([]byte, error) { panic("rude") }

func TestDispatch(t *testing.T) {
	t.Run("jobs that exceed the slots are acknowledged and queued in order", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
			c := n.acceptAndWelcome()
			c.send(dispatchMessage(5, 1, "hold"), dispatchMessage(3, 2, "hold"), dispatchMessage(4, 3, "hold"), dispatchMessage(1, 4, "hold"))
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "ack", "ack", "ack", "ack")
			expectEqual(t, "running", len(h.takeStartedJobIDs()), 2)
			h.releaseErrCh <- nil
			expectSliceEqual(t, "next", h.takeStartedJobIDs(), 4)
			h.releaseErrCh <- nil
			expectSliceEqual(t, "next", h.takeStartedJobIDs(), 1)
		})
	})
	t.Run("a duplicate dispatch is acknowledged but runs only once", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 4}, func(a *Agent) { Handle(a, "hold", h.run) })
			c := n.acceptAndWelcome()
			c.send(dispatchMessage(1, 7, "hold"), dispatchMessage(1, 7, "hold"))
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "ack", "ack")
			expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
			h.releaseErrCh <- nil
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "result")
			c.send(dispatchMessage(1, 7, "hold"))
			expectSliceEqual(t, "messages before the result is acknowledged", c.takeMessageKinds(), "ack")
			c.send(wire.Message{ResultAck: &wire.ResultAck{Job: 1, Fence: 7, Accepted: true}})
			c.send(dispatchMessage(1, 7, "hold"))
			expectSliceEqual(t, "messages after the result is acknowledged", c.takeMessageKinds(), "ack")
			expectEqual(t, "jobs started again", len(h.takeStartedJobIDs()), 0)
		})
	})
	t.Run("an unknown type is rejected with a reason", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{}, func(*Agent) {})
			c := n.acceptAndWelcome()
			c.send(dispatchMessage(1, 7, "what"))
			msgs := c.takeMessages()
			if len(msgs) != 1 || msgs[0].Reject == nil || !strings.Contains(msgs[0].Reject.Reason, `"what"`) {
				t.Fatalf("got %+v", msgs)
			}
		})
	})
	t.Run("a newer attempt of a job waits for the older handler to return", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			h.ignoreCancel = true
			n := startAgent(t, Config{Slots: 4}, func(a *Agent) { Handle(a, "hold", h.run) })
			c := n.acceptAndWelcome()
			c.send(dispatchMessage(1, 7, "hold"))
			expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
			c.send(dispatchMessage(1, 8, "hold"), dispatchMessage(1, 9, "hold"), dispatchMessage(1, 6, "hold"))
			expectEqual(t, "jobs started while the older attempt runs", len(h.takeStartedJobIDs()), 0)
			expectSliceEqual(t, "messages", c.takeMessageKinds(), "ack", "ack", "ack")
			h.releaseErrCh <- nil
			expectSliceEqual(t, "jobs started after the older attempt", h.takeStartedJobIDs(), 1)
			expectEqual(t, "messages from the older attempt", len(c.takeMessages()), 0)
			h.releaseErrCh <- nil
			expectEqual(t, "fence", c.takeOnlyResult().Fence, 9)
			expectEqual(t, "jobs started at the end", len(h.takeStartedJobIDs()), 0)
		})
	})
	t.Run("a start is reported only after the job has run for a second", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
			c := n.acceptAndWelcome()
			c.send(dispatchMessage(1, 7, "hold"))
			time.Sleep(900 * time.Millisecond)
			h.releaseErrCh <- nil
			expectSliceEqual(t, "messages for a short job", c.takeMessageKinds(), "ack", "result")
			c.send(wire.Message{ResultAck: &wire.ResultAck{Job: 1, Fence: 7, Accepted: true}})
			c.send(dispatchMessage(2, 8, "hold"))
			time.Sleep(1500 * time.Millisecond)
			msgs := c.takeMessages()
			if len(msgs) != 2 || msgs[1].Start == nil || msgs[1].Start.Job != 2 || msgs[1].Start.ElapsedMillis < 1000 {
				t.Fatalf("got %+v", msgs)
			}
			time.Sleep(10 * time.Second)
			expectEqual(t, "repeated start messages", len(c.takeMessages()), 0)
		})
	})
}

func TestCancel(t *testing.T) {
	setup := func(t *testing.T) (*blockingHandler, *fakeConn) {
		h := newBlockingHandler()
		n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", h.run) })
		c := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 7, "hold"), dispatchMessage(2, 8, "hold"))
		expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
		expectSliceEqual(t, "messages", c.takeMessageKinds(), "ack", "ack")
		return h, c
	}
	cancel := func(id job.ID, fence job.Fence, drop bool) wire.Message {
		return wire.Message{Cancel: &wire.Cancel{Job: id, Fence: fence, Reason: "not needed", Revoked: drop}}
	}
	t.Run("a running job receives the cause and is reported as cancelled", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, c := setup(t)
			c.send(cancel(1, 7, false))
			expectStopCause(t, h, ErrCancelled)
			r := c.takeOnlyResult()
			expectEqual(t, "outcome", r.Outcome, "cancelled")
			expectEqual(t, "message", r.Error.Message, "the job was cancelled: not needed")
			expectSliceEqual(t, "next", h.takeStartedJobIDs(), 2)
		})
	})
	t.Run("a queued job is reported as cancelled and never starts", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, c := setup(t)
			c.send(cancel(2, 8, false))
			expectEqual(t, "outcome", c.takeOnlyResult().Outcome, "cancelled")
			h.releaseErrCh <- nil
			expectEqual(t, "started jobs", len(h.takeStartedJobIDs()), 0)
		})
	})
	t.Run("a revoked job is stopped without a result", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h, c := setup(t)
			c.send(cancel(2, 8, true), cancel(1, 7, true))
			expectStopCause(t, h, ErrDropped)
			expectEqual(t, "messages", len(c.takeMessages()), 0)
			expectEqual(t, "started jobs", len(h.takeStartedJobIDs()), 0)
			time.Sleep(testHeartbeatInterval)
			expectEqual(t, "assigned attempts", len(c.lastHeartbeat().AssignedAttempts), 0)
		})
	})
	t.Run("a stale fencing token cancels nothing", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			_, c := setup(t)
			c.send(cancel(1, 6, false), cancel(99, 7, false))
			expectEqual(t, "messages", len(c.takeMessages()), 0)
		})
	})
}

func TestMiddleware(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var trace []string
		wrap := func(name string) Middleware {
			return func(next HandlerFunc) HandlerFunc {
				return func(ctx context.Context, j *RawJob) (any, error) {
					trace = append(trace, name+" before "+j.Type)
					out, err := next(ctx, j)
					trace = append(trace, name+" after")
					return fmt.Sprint(name, "(", out, ")"), err
				}
			}
		}
		n := startAgent(t, Config{}, func(a *Agent) {
			a.Use(wrap("outer"), wrap("inner"))
			Handle(a, "t", func(context.Context, *Job[job.JSON]) (int, error) { return 1, nil })
		})
		c := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 7, "t"))
		expectEqual(t, "result", string(c.takeOnlyResult().Result), `"outer(inner(1))"`)
		expectSliceEqual(t, "trace", trace, "outer before t", "inner before t", "inner after", "outer after")
	})
}
