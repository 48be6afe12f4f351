package agent

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// freeze blocks the agent's writes until the returned function is called.
func (c *fakeConn) freeze() (thaw func()) {
	synctest.Wait()
	thawed := make(chan struct{})
	c.thawed.Store(&thawed)
	return func() { close(thawed); synctest.Wait() }
}

func TestPublishIsBoundedAndDoesNotDelayResults(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newBlockingHandler()
		n := startAgent(t, Config{}, func(a *Agent) { Handle(a, "t", h.run) })
		c := n.acceptAndWelcome()
		c.send(dispatchMessage(1, 10, "t"))
		c.takeMessages()
		thaw := c.freeze()
		body, accepted := make([]byte, job.MaxPayloadBytes), 0
		for ; accepted < 10 && n.agent.Publish("t", body) == nil; accepted++ {
			body[0]++
			synctest.Wait()
		}
		expectEqual(t, "accepted messages, including the one being written", accepted, 4)
		h.releaseErrCh <- nil
		synctest.Wait()
		thaw()
		var order []string
		for _, m := range c.takeMessages() {
			if m.AgentMessage != nil {
				order = append(order, strconv.Itoa(int(m.AgentMessage.Bytes[0])))
			} else if m.Result != nil {
				order = append(order, "result")
			}
		}
		expectSliceEqual(t, "messages", order, "0", "result", "1", "2", "3")
		expectEqual(t, "Publish after the queue has emptied", n.agent.Publish("t", body), nil)
	})
}

func TestPublishedMessagesPrecedeBye(t *testing.T) {
	q, f := newSendQueue(), new(frameBuilder)
	q.startSession(nil)
	expectEqual(t, "the error", q.queuePublished(wire.Message{AgentMessage: &wire.AgentMessage{}}), nil)
	q.queueControl(wire.Message{Bye: &wire.Bye{}})
	if q.fillNextFrame(f); len(f.msgs) != 2 || f.msgs[1].Bye == nil {
		t.Errorf("got %+v, want a message and a bye", f.msgs)
	}
}

func TestAbandonedRequestsAreBounded(t *testing.T) {
	data := make([]byte, 200<<10)
	for name, request := range map[string]func(context.Context, *RawJob, int){
		"Checkpoint": func(ctx context.Context, j *RawJob, _ int) { _ = j.Checkpoint(ctx, data) },
		"Step": func(ctx context.Context, _ *RawJob, i int) {
			go func() { // a step never returns with an unknown outcome
				_, _ = Step(ctx, strconv.Itoa(i), func(context.Context) ([]byte, error) { return data[:150<<10], nil })
			}()
			<-ctx.Done()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const requests = 90
				c := startAgent(t, Config{}, func(a *Agent) {
					Handle(a, "t", func(ctx context.Context, j *Job[job.JSON]) (int, error) {
						for i := range requests {
							short, cancel := context.WithTimeout(ctx, time.Millisecond)
							request(short, j.RawJob, i)
							cancel()
						}
						return 0, j.Checkpoint(ctx, data)
					})
				}).acceptAndWelcome()
				thaw := c.freeze()
				c.send(dispatchMessage(1, 10, "t"))
				time.Sleep(ackResendInterval / 2)
				thaw()
				size := 0
				for _, m := range c.takeMessages() {
					size += m.Msgsize()
				}
				if size > maxQueuedRequestBytes+wire.TargetFrameSize {
					t.Errorf("%d bytes were queued", size)
				}
				time.Sleep(ackResendInterval)
				resent := false
				for _, m := range c.takeMessages() {
					resent = resent || m.Checkpoint != nil
				}
				expectEqual(t, "the last checkpoint was resent", resent, true)
			})
		})
	}
}

func TestOperationsFailAfterTimeout(t *testing.T) {
	for name, start := range map[string]wire.Message{
		"job":                  dispatchMessage(1, 10, "t", func(d *wire.Dispatch) { d.TimeoutMillis = 10 }),
		"call":                 {Call: &wire.Call{CallID: 1, Type: "t", TimeoutMillis: 10, InitialCreditBytes: 1 << 10}},
		"fire-and-forget call": {Call: &wire.Call{CallID: 1, Type: "t", TimeoutMillis: 10, FireAndForget: true}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				errs := make(chan []error, 1)
				startAgent(t, Config{}, func(a *Agent) {
					Handle(a, "t", func(ctx context.Context, j *Job[job.JSON]) (int, error) {
						<-ctx.Done()
						errs <- []error{j.Send("x"), j.Send(nil), j.Checkpoint(context.WithoutCancel(ctx), nil)}
						return 0, nil
					})
				}).acceptAndWelcome().send(start)
				expectSliceEqual(t, "errors", <-errs, ErrTimeout, ErrTimeout, ErrTimeout)
			})
		})
	}
}
