package agent

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// readinessTest has an agent whose first probe has succeeded.
type readinessTest struct {
	*fakeConn
	*Readiness
	probeResults chan error
}

// finishProbe makes the probe in flight return err, and reports whether there was one.
func (r *readinessTest) finishProbe(err error) bool {
	synctest.Wait()
	defer synctest.Wait()
	select {
	case r.probeResults <- err:
		return true
	default:
		return false
	}
}

var errDown = errors.New("down")

var readinessTests = map[string]func(*testing.T, *readinessTest){
	"a job waits for a quick probe": func(t *testing.T, r *readinessTest) {
		r.Doubt(errDown)
		r.send(dispatchMessage(1, 1, "email.send"))
		expectSliceEqual(t, "messages", r.takeMessageKinds(), "ack")
		r.finishProbe(nil)
		expectEqual(t, "outcome", r.takeOnlyResult().Outcome, "completed")
		r.Doubt(errDown)
		expectEqual(t, "probed immediately after a success", r.finishProbe(nil), true)
		r.Doubt(errDown)
		expectEqual(t, "probed immediately without a success", r.finishProbe(nil), false)
	},
	"a job goes back during a slow probe": func(t *testing.T, r *readinessTest) {
		r.Doubt(errDown)
		r.send(dispatchMessage(1, 1, "email.send"))
		time.Sleep(maxJobProbeWait)
		res := r.takeOnlyResult()
		expectEqual(t, "outcome", res.Outcome+" "+res.Error.Kind, "not_ready "+wire.KindNotReady)
		expectEqual(t, "cause", r.lastHeartbeat().Handlers[0].Cause, "down")
	},
	"RetryAfter delays the probe": func(t *testing.T, r *readinessTest) {
		r.Doubt(RetryAfter(errDown, 20*time.Second))
		expectEqual(t, "not ready", r.lastHeartbeat().Handlers[0].NotReady, true)
		time.Sleep(19 * time.Second)
		expectEqual(t, "probed early", r.finishProbe(nil), false)
		time.Sleep(time.Second)
		r.finishProbe(nil)
		expectEqual(t, "reported handlers", len(r.lastHeartbeat().Handlers), 0)
	},
	"a call repeats a failing probe": func(t *testing.T, r *readinessTest) {
		r.Doubt(errDown)
		r.finishProbe(errDown)
		for i, err := range []error{errDown, nil} {
			time.Sleep(20 * time.Second)
			expectEqual(t, "probed while idle", r.finishProbe(nil), false)
			r.send(wire.Message{Call: &wire.Call{CallID: uint64(i + 1), Type: "email.send"}})
			r.finishProbe(err)
			expectEqual(t, "outcome", r.takeMessages()[0].Reply.Outcome, []string{"failed", "completed"}[i])
		}
	},
}

func TestReadiness(t *testing.T) {
	for name, test := range readinessTests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &readinessTest{probeResults: make(chan error)}
				n := startAgent(t, Config{Slots: 1}, func(a *Agent) {
					Handle(a, "email.*", func(context.Context, *Job[any]) (int, error) { return 1, nil })
					r.Readiness = a.NewReadiness(func(ctx context.Context) error {
						select {
						case err := <-r.probeResults:
							return err
						case <-ctx.Done():
							return ctx.Err()
						}
					}, "email.*")
				})
				r.fakeConn = n.acceptAndWelcome()
				expectEqual(t, "not ready at startup", r.lastHeartbeat().Handlers[0].NotReady, true)
				r.finishProbe(nil)
				time.Sleep(minProbePause)
				test(t, r)
			})
		})
	}
}
