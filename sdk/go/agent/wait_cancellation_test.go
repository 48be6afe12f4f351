package agent

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/wire"
)

// startWaitingJob starts a job that waits for a signal. The handler calls cancelWait in another
// goroutine, and returns the signal or the text "fallback".
func startWaitingJob(t *testing.T, cancelWait func(context.CancelCauseFunc)) *fakeConn {
	t.Helper()
	c := startAgent(t, Config{}, func(a *Agent) {
		Handle(a, "t", func(ctx context.Context, _ *Job[job.JSON]) (job.JSON, error) {
			waitCtx, cancel := context.WithCancelCause(ctx)
			go cancelWait(cancel)
			signal, err := WaitFor(waitCtx, "w", "ok")
			if err != nil && !errors.Is(err, ErrSuspended) {
				return job.JSON(`"fallback"`), nil
			}
			return signal, err
		})
	}).acceptAndWelcome()
	c.send(dispatchMessage(1, 10, "t"))
	synctest.Wait()
	return c
}

func (c *fakeConn) ackWait(ack wire.StepAck) {
	ack.Job, ack.Fence, ack.Name = 1, 10, "w"
	c.send(wire.Message{StepAck: &ack})
	synctest.Wait()
}

func TestCancelledWaitDoesNotSuspendJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startWaitingJob(t, func(cancel context.CancelCauseFunc) {
			time.Sleep(sequentialGracePeriod / 2)
			cancel(&StepError{Step: "hotel"})
		})
		c.ackWait(wire.StepAck{Pending: true})
		time.Sleep(lateAckTimeout / 2) // the cluster elects a leader
		c.ackWait(wire.StepAck{Error: &wire.Failure{Kind: cancelledStepKind}})
		expectEqual(t, "the result", string(c.takeOnlyResult().Result), `"fallback"`)
	})
}

// The cluster may consume a signal for any poll that it has not answered yet.
func TestWaitCancelledDuringPoll(t *testing.T) {
	pending, signal := wire.StepAck{Pending: true}, wire.StepAck{Result: job.JSON("42")}
	for name, tc := range map[string]struct {
		polls      time.Duration
		acks       []wire.StepAck
		wantResult string
	}{
		"no signal":                     {1, []wire.StepAck{pending}, `"fallback"`},
		"signal":                        {1, []wire.StepAck{signal}, "42"},
		"signal for the second poll":    {2, []wire.StepAck{pending, signal}, "42"},
		"first poll lost":               {2, []wire.StepAck{{Pending: true, Seq: 2}}, `"fallback"`},
		"no signal for either poll":     {2, []wire.StepAck{pending, pending}, `"fallback"`},
		"no answer":                     {1, nil, ""},
		"no answer for the second poll": {2, []wire.StepAck{pending}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cancelAfter := (tc.polls-1)*ackResendInterval + time.Millisecond
				c := startWaitingJob(t, func(cancel context.CancelCauseFunc) {
					time.Sleep(cancelAfter)
					cancel(Permanent(errors.New("declined")))
				})
				time.Sleep(cancelAfter + time.Millisecond)
				for i, ack := range tc.acks {
					ack.Seq = cmp.Or(ack.Seq, uint64(i+1))
					c.ackWait(ack)
				}
				time.Sleep(2 * time.Second)
				r := c.takeOnlyResult()
				expectEqual(t, "the result", string(r.Result), tc.wantResult)
				if tc.wantResult == "" && (r.Error == nil || r.Error.Permanent || !strings.Contains(r.Error.Message, "may have received")) {
					t.Errorf("got the error %+v, want a retryable error about the signal", r.Error)
				}
			})
		})
	}
}
