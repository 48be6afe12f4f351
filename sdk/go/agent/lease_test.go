package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

func TestLease(t *testing.T) {
	t.Run("heartbeats list the assigned attempts", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 1, Gauges: func() map[string]float64 { return map[string]float64{"cpu": 0.5} }}, func(a *Agent) { Handle(a, "hold", h.run) })
			l := n.acceptAndWelcome()
			time.Sleep(testHeartbeatInterval - time.Second)
			l.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"))
			time.Sleep(time.Second + time.Millisecond)
			hb := l.lastHeartbeat()
			expectEqual(t, "assigned attempts", len(hb.AssignedAttempts), 2)
			for _, assigned := range hb.AssignedAttempts {
				expectEqual(t, "waiting", assigned.NotStarted, assigned.Job == 2)
			}
			time.Sleep(9 * testHeartbeatInterval)
			expectEqual(t, "gauge", hb.Gauges["cpu"], 0.5)
			l.mu.Lock()
			defer l.mu.Unlock()
			if got := len(l.receivedHeartbeats); got < 9 || got > 11 {
				t.Errorf("got %d heartbeats in ten intervals, want about 10", got)
			}
		})
	})
	t.Run("Lease returns the remaining time and signals renewals", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			var raw *RawJob
			n := startAgent(t, Config{Slots: 1}, func(a *Agent) {
				Handle(a, "hold", h.run)
				a.Use(func(next HandlerFunc) HandlerFunc {
					return func(ctx context.Context, j *RawJob) (any, error) {
						raw = j
						return next(ctx, j)
					}
				})
			})
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 10, "hold"))
			expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
			for range 3 {
				left, changed := raw.Lease()
				if left <= 0 || left > testLease-testLeaseMargin {
					t.Errorf("remaining lease %s is out of range", left)
				}
				<-changed // closed by a heartbeat acknowledgement
			}
			l.setIgnoreHeartbeats(true)
			left, _ := raw.Lease()
			time.Sleep(left - time.Millisecond)
			again, _ := raw.Lease()
			expectEqual(t, "remaining lease just before expiry", again, time.Millisecond)
			time.Sleep(time.Millisecond)
			// Lease must report zero time left once the lease has expired, whatever the state of
			// the handler's context.
			over, _ := raw.Lease()
			expectEqual(t, "remaining lease after expiry", over, 0)
			expectStopCause(t, h, ErrLeaseLost)
		})
	})
	t.Run("revoking an attempt ends its lease even after a cancellation", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			stopped := make(chan error)
			n := startAgent(t, Config{Slots: 1}, func(a *Agent) {
				Handle(a, "hold", func(ctx context.Context, j *Job[any]) (any, error) {
					<-ctx.Done() // wait until the job is cancelled
					left, changed := j.Lease()
					if left == 0 {
						t.Error("the lease is zero after a cancellation, want time to clean up")
					}
					for left > 0 {
						<-changed
						left, changed = j.Lease()
					}
					stopped <- context.Cause(ctx)
					return nil, context.Cause(ctx)
				})
			})
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 10, "hold"))
			synctest.Wait()
			l.send(wire.Message{Cancel: &wire.Cancel{Job: 1, Fence: 10}})
			synctest.Wait()
			l.send(wire.Message{Cancel: &wire.Cancel{Job: 1, Fence: 10, Revoked: true}})
			expectEqual(t, "cause", errors.Is(<-stopped, ErrCancelled), true)
		})
	})
	t.Run("a handler that returns ErrLeaseLost reports no result", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{Slots: 1}, func(a *Agent) {
				Handle(a, "late", func(context.Context, *Job[any]) (any, error) { return nil, fmt.Errorf("too late: %w", ErrLeaseLost) })
			})
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 10, "late"))
			time.Sleep(testHeartbeatInterval)
			expectEqual(t, "assigned attempts", len(l.lastHeartbeat().AssignedAttempts), 0)
			expectEqual(t, "messages", strings.Contains(strings.Join(l.takeMessageKinds(), " "), "result"), false)
		})
	})
	t.Run("without acknowledgements, handlers are cancelled before the lease expires", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", h.run) })
			l := n.acceptAndWelcome()
			welcomed := time.Now()
			l.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"))
			expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
			l.closeNow()
			n.failDialsWith(errors.New("no route"))
			cause := <-h.stopCauseCh
			if !errors.Is(cause, ErrLeaseLost) {
				t.Fatalf("got cause %v, want ErrLeaseLost", cause)
			}
			if after := time.Since(welcomed); after < testLease-testLeaseMargin || after > testLease-testLeaseMargin+busyTickInterval {
				t.Errorf("the handler was cancelled after %s, want the lease minus its margin", after)
			}
			expectEqual(t, "queued jobs started", len(h.takeStartedJobIDs()), 0)
			n.failDialsWith(nil)

			// After the reconnect, the hello must list job 2, which is still queued, but not job 1,
			// which was cancelled. Job 2 starts once the welcome renews the lease.
			l2, hello := n.nextConn()
			expectEqual(t, "assigned attempts", fmt.Sprint(hello.AssignedAttempts), "[{2 11 true}]")
			expectEqual(t, "jobs started before the welcome", len(h.takeStartedJobIDs()), 0)
			l2.send(wire.Message{Welcome: newWelcome()})
			expectSliceEqual(t, "jobs started after the welcome", h.takeStartedJobIDs(), 2)
		})
	})
	t.Run("a job that completes after losing its lease is still reported", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			release := make(chan error)
			hold := func(context.Context, *Job[any]) (any, error) { return nil, <-release }
			n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", hold) })
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 10, "hold"))
			synctest.Wait()
			n.failDialsWith(errors.New("no route"))
			l.closeNow()
			time.Sleep(2 * testLease)
			n.failDialsWith(nil)
			l2, hello := n.nextConn()
			expectEqual(t, "attempts assigned while the handler runs", len(hello.AssignedAttempts), 1)
			l2.send(wire.Message{Welcome: newWelcome()})
			release <- nil
			expectEqual(t, "outcome", l2.takeOnlyResult().Outcome, "completed")
		})
	})
	t.Run("an acknowledgement renews the lease from when the heartbeat was sent", func(t *testing.T) {
		var l sessionLease
		t0 := time.Now()
		at := func(s int) time.Time { return t0.Add(time.Duration(s) * time.Second) }
		expectEqual(t, "valid before a welcome", l.validAt(0, t0), false)
		l.startSession(testLease, testLeaseMargin, testHeartbeatInterval, t0)
		expectEqual(t, "valid", l.validAt(0, at(11)), true)
		expectEqual(t, "valid at expiry", l.validAt(0, at(12)), false)
		first := l.recordHeartbeat(at(5))
		second := l.recordHeartbeat(at(10))
		l.handleAck(first)
		expectEqual(t, "expiry after the first acknowledgement", l.expiresAt(0), at(17))
		l.handleAck(first - 100)
		expectEqual(t, "expiry after an unknown acknowledgement", l.expiresAt(0), at(17))
		l.handleAck(second)
		expectEqual(t, "expiry after the second acknowledgement", l.expiresAt(0), at(22))
		expectEqual(t, "expiry with a longer job lease", l.expiresAt(time.Minute), at(10+57))
		expectEqual(t, "expiry with a shorter job lease", l.expiresAt(time.Second), at(22))
		late := l.recordHeartbeat(at(15))
		l.updateDurations(testLease, testLeaseMargin, testHeartbeatInterval)
		l.handleAck(late)
		expectEqual(t, "expiry after an acknowledgement from the old leader", l.expiresAt(0), at(22))
		l.startSession(testLease, testLeaseMargin, testHeartbeatInterval, at(1))
		expectEqual(t, "expiry after an older hello", l.expiresAt(0), at(22))
	})
	t.Run("a shorter lease applies from the next acknowledgement", func(t *testing.T) {
		var l sessionLease
		t0 := time.Now()
		at := func(s int) time.Time { return t0.Add(time.Duration(s) * time.Second) }
		l.startSession(15*time.Second, 3*time.Second, 5*time.Second, t0)
		l.updateDurations(3*time.Second, 600*time.Millisecond, time.Second)
		expectEqual(t, "valid after four seconds", l.validAt(0, at(4)), true)
		expectEqual(t, "expiry of the original grant", l.expiresAt(0), at(12))
		expectEqual(t, "expiry with a longer job lease", l.expiresAt(time.Minute), at(60).Add(-600*time.Millisecond))
		l.handleAck(l.recordHeartbeat(at(4)))
		expectEqual(t, "expiry after the acknowledgement", l.expiresAt(0), at(12))
		l.handleAck(l.recordHeartbeat(at(11)))
		expectEqual(t, "expiry under the shorter lease", l.expiresAt(0), at(14).Add(-600*time.Millisecond))
		l.updateDurations(15*time.Second, 3*time.Second, 5*time.Second)
		expectEqual(t, "expiry after the lease is lengthened", l.expiresAt(0), at(23))
	})
	t.Run("shortening the lease does not cancel running jobs", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", h.run) })
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 10, "hold"))
			time.Sleep(testHeartbeatInterval - time.Second)
			shorter := newWelcome()
			shorter.LeaseMillis, shorter.LeaseMarginMillis, shorter.HeartbeatIntervalMillis = 3000, 600, 1000
			l.send(wire.Message{Welcome: shorter})
			time.Sleep(time.Minute)
			h.releaseErrCh <- nil
			expectEqual(t, "outcome", l.takeOnlyResult().Outcome, "completed")
		})
	})
	t.Run("a job's longer lease is honored", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
			l := n.acceptAndWelcome()
			start := time.Now()
			l.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold", func(d *wire.Dispatch) { d.LeaseMillis = time.Minute.Milliseconds() }))
			synctest.Wait()
			n.failDialsWith(errors.New("no route"))
			l.closeNow()
			<-h.stopCauseCh
			if after := time.Since(start); after > testLease {
				t.Errorf("the job with the default lease was cancelled too late, after %s", after)
			}
			<-h.stopCauseCh
			if after := time.Since(start); after < 50*time.Second || after > time.Minute {
				t.Errorf("the job with the longer lease was cancelled after %s, want 50s to 1m", after)
			}
		})
	})
	t.Run("after a process pause, no job starts until the lease is renewed", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", h.run) })
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"), dispatchMessage(3, 12, "hold"))
			expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1)
			l.setIgnoreHeartbeats(true)

			// Simulate a process pause that outlasts the lease, by moving the clock forward. Then
			// free a slot and dispatch another job.
			e := n.agent.executor
			e.mu.Lock()
			e.now = func() time.Time { return time.Now().Add(time.Minute) }
			e.mu.Unlock()
			l.send(dispatchMessage(4, 13, "hold"))
			h.releaseErrCh <- nil
			expectEqual(t, "jobs started with an expired lease", len(h.takeStartedJobIDs()), 0)

			time.Sleep(busyTickInterval)
			hb := l.lastHeartbeat()
			l.send(wire.Message{HeartbeatAck: &wire.HeartbeatAck{HeartbeatSeq: hb.Seq, RevokedAttempts: []wire.AssignedAttempt{{Job: 2, Fence: 11}}}})
			expectSliceEqual(t, "jobs started after the acknowledgement", h.takeStartedJobIDs(), 3)
		})
	})
	t.Run("after a process pause, running jobs are cancelled", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", h.run) })
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 10, "hold"))
			synctest.Wait()
			l.setIgnoreHeartbeats(true)
			e := n.agent.executor
			e.mu.Lock()
			e.now = func() time.Time { return time.Now().Add(time.Minute) }
			e.mu.Unlock()
			time.Sleep(busyTickInterval)
			expectStopCause(t, h, ErrLeaseLost)
			for _, m := range l.takeMessages() {
				if m.Result != nil {
					t.Errorf("got result %+v, want none", m.Result)
				}
			}
		})
	})
	t.Run("a heartbeat acknowledgement revokes reassigned attempts", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 1}, func(a *Agent) { Handle(a, "hold", h.run) })
			l := n.acceptAndWelcome()
			l.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"))
			synctest.Wait()
			l.send(wire.Message{HeartbeatAck: &wire.HeartbeatAck{RevokedAttempts: []wire.AssignedAttempt{{Job: 1, Fence: 10}, {Job: 9, Fence: 9}}}})
			expectStopCause(t, h, ErrDropped)
			expectSliceEqual(t, "messages", l.takeMessageKinds(), "ack", "ack")
			expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 1, 2)
		})
	})
}
