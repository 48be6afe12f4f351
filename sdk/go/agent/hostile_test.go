package agent

import (
	"context"
	"errors"
	"math"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// The conformance suite covers hostile values in the handlers of jobs and calls. These tests cover
// the features that only the Go SDK has.

// trap is a marshaler that calls a function.
type trap func()

func (t trap) MarshalJSON() ([]byte, error) { t(); return nil, nil }

// hostileFunctions maps each function to a part of the error that it must cause.
var hostileFunctions = map[string]func() (any, error){
	"no JSON today":    func() (any, error) { return trap(func() { panic("no JSON today") }), nil },
	"Goexit":           func() (any, error) { return trap(runtime.Goexit), nil },
	"nil *agent.Error": func() (any, error) { return nil, (*Error)(nil) },
}

func TestHostileStep(t *testing.T) {
	for want, f := range hostileFunctions {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startAgent(t, Config{}, func(a *Agent) {
					Handle(a, "t", func(ctx context.Context, _ *Job[job.JSON]) (any, error) {
						return Step(ctx, "s", func(context.Context) (any, error) { return f() })
					})
				}).acceptAndWelcome()
				c.send(dispatchMessage(1, 10, "t"))
				var got *wire.Failure
				for _, m := range c.takeMessages() {
					if m.Step != nil {
						got = m.Step.Error
						if got == nil {
							got = &wire.Failure{Message: discardReason(m.Step.Result)}
						}
					} else if m.Result != nil {
						got = m.Result.Error
					}
				}
				if got == nil || !strings.Contains(got.Message, want) {
					t.Errorf("got the error %+v, want it to contain %q", got, want)
				}
			})
		})
	}
}

func TestHostileTwinHandler(t *testing.T) {
	for want, f := range hostileFunctions {
		t.Run(want, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startAgent(t, Config{}, func(a *Agent) {
					HandleTwin(a, func(context.Context, any) (any, error) { return f() })
				}).acceptAndWelcome()
				c.send(wire.Message{Twin: &wire.Twin{DesiredVersion: 1, Desired: job.JSON("{}")}})
				for _, m := range c.takeMessages() {
					if m.Twin != nil && strings.Contains(m.Twin.Error, want) {
						return
					}
				}
				t.Errorf("the agent reported no twin error that contains %q", want)
			})
		})
	}
}

func TestMessagesAreDeliveredAfterCallbackFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		actions := []func(){func() { panic("no") }, runtime.Goexit, func() {}}
		c := startAgent(t, Config{}, func(a *Agent) {
			Handle(a, "t", newBlockingHandler().run)
			a.OnMessage(func(context.Context, Message) {
				next := actions[0]
				actions = actions[1:]
				next()
			})
		}).acceptAndWelcome()
		m := wire.Message{AgentMessage: &wire.AgentMessage{}}
		c.send(m, m, m)
		synctest.Wait()
		expectEqual(t, "undelivered messages", len(actions), 0)
	})
}

// A call that waits behind an unacknowledged call must still honor its own context.
func TestQueuedCallHonorsContext(t *testing.T) {
	for name, call := range map[string]func(context.Context, *Agent, *RawJob) error{
		"Checkpoint": func(ctx context.Context, _ *Agent, j *RawJob) error { return j.Checkpoint(ctx, nil) },
		"Report":     func(ctx context.Context, a *Agent, _ *RawJob) error { return a.Report(ctx, struct{}{}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				done := make(chan error, 1)
				c := startAgent(t, Config{}, func(a *Agent) {
					Handle(a, "t", func(ctx context.Context, j *Job[job.JSON]) (any, error) {
						go func() { _ = call(ctx, a, j.RawJob) }()
						time.Sleep(time.Millisecond)
						short, cancel := context.WithTimeout(ctx, time.Second)
						defer cancel()
						done <- call(short, a, j.RawJob)
						return nil, nil
					})
				}).acceptAndWelcome()
				c.send(dispatchMessage(1, 10, "t"))
				if err := <-done; !errors.Is(err, context.DeadlineExceeded) {
					t.Errorf("got %v, want the context's error", err)
				}
			})
		})
	}
}

func TestLongestRetryDelayDoesNotOverflow(t *testing.T) {
	if got := toWireFailure(RetryAfter(errors.New("later"), math.MaxInt64)).RetryAfterMillis; got < int64(job.MaxDuration) {
		t.Errorf("got a delay of %d ms, want at least %d", got, job.MaxDuration)
	}
}

// A heartbeat with such a gauge could not be encoded as JSON, so the agent would lose its lease.
func TestNonFiniteGaugesAreOmitted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		gauges := map[string]float64{"a": math.NaN(), "b": math.Inf(-1), "c": 1}
		c := startAgent(t, Config{Gauges: func() map[string]float64 { return gauges }}, func(a *Agent) {
			Handle(a, "t", newBlockingHandler().run)
		}).acceptAndWelcome()
		synctest.Wait()
		expectEqual(t, "gauges", len(c.lastHeartbeat().Gauges), 1)
	})
}

func TestInvalidStoredResultIsDiscarded(t *testing.T) {
	for kind, stored := range map[string]*wire.Result{
		"result_too_large": {HandlerResult: job.HandlerResult{ResultBytes: make([]byte, wire.MaxFrameSize)}},
		"bad_result":       {HandlerResult: job.HandlerResult{Result: job.JSON("{")}},
	} {
		t.Run(kind, func(t *testing.T) {
			stored.Job, stored.Fence, stored.Outcome = 1, 10, "completed"
			spool, at := resultSpool{dir: t.TempDir()}, &attempt{rawJob: RawJob{ID: 1, Fence: 10}}
			at.result = stored
			if err := spool.write(at); err != nil {
				t.Fatal(err)
			}
			loaded, err := spool.read(spool.path(at), &executor{sendQueue: newSendQueue()})
			if err != nil {
				t.Fatal(err)
			}
			r := loaded.result
			if r.Outcome != "completed" || !r.ResultDiscarded || len(r.Result)+len(r.ResultBytes) > 0 {
				t.Errorf("got the outcome %s and the error %+v, want a discarded result", r.Outcome, r.Error)
			}
		})
	}
}
