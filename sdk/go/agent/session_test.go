package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func resultAckMessage(id job.ID, fence job.Fence) wire.Message {
	return wire.Message{ResultAck: &wire.ResultAck{Job: id, Fence: fence, Accepted: true}}
}

func TestReconnect(t *testing.T) {
	t.Run("the hello lists assigned attempts, and results are resent until acknowledged", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
			conn := n.acceptAndWelcome()
			conn.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"), dispatchMessage(3, 12, "hold"))
			expectEqual(t, "running", len(h.takeStartedJobIDs()), 2)
			h.releaseErrCh <- nil // finish one job and leave its result unacknowledged
			sent := conn.takeOnlyResult()
			expectSliceEqual(t, "started jobs", h.takeStartedJobIDs(), 3)
			conn.closeNow()

			l2, hello := n.nextConn()
			expectEqual(t, "outbox", fmt.Sprint(hello.UnackedResults), fmt.Sprintf("[{%d %d false}]", sent.Job, sent.Fence))
			expectEqual(t, "assigned attempts", len(hello.AssignedAttempts), 2)
			expectEqual(t, "cancelled handlers", len(h.stopCauseCh), 0)
			h.releaseErrCh <- nil // the job finishes before the welcome message arrives
			expectEqual(t, "messages before the welcome", len(l2.takeMessages()), 0)
			l2.send(wire.Message{Welcome: newWelcome()})
			expectSliceEqual(t, "messages after the welcome", l2.takeMessageKinds(), "result", "result")
			l2.send(resultAckMessage(sent.Job, sent.Fence))
			h.releaseErrCh <- nil
			expectSliceEqual(t, "messages after the last job", l2.takeMessageKinds(), "result")
			l2.closeNow()

			_, hello = n.nextConn()
			expectEqual(t, "attempts assigned at the end", len(hello.AssignedAttempts), 0)
			expectEqual(t, "unacknowledged results at the end", len(hello.UnackedResults), 2)
		})
	})
	t.Run("attempts revoked by the welcome are cancelled without a result", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
			conn := n.acceptAndWelcome()
			conn.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"), dispatchMessage(3, 12, "hold"))
			synctest.Wait()
			h.releaseErrCh <- nil
			done := conn.takeOnlyResult()
			conn.closeNow()
			l2, hello := n.nextConn()
			w := newWelcome()
			w.RevokedAttempts = append(hello.AssignedAttempts, hello.UnackedResults...)
			l2.send(wire.Message{Welcome: w})
			expectStopCause(t, h, ErrDropped)
			expectStopCause(t, h, ErrDropped)
			expectEqual(t, "messages", len(l2.takeMessages()), 0)
			l2.send(resultAckMessage(done.Job, done.Fence)) // a late acknowledgement has no effect
			time.Sleep(testHeartbeatInterval)
			expectEqual(t, "assigned attempts", len(l2.lastHeartbeat().AssignedAttempts), 0)
		})
	})
	t.Run("an unacknowledged result is resent on the same connection", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{}, func(a *Agent) { Handle(a, "hold", h.run) })
			conn := n.acceptAndWelcome()
			conn.send(dispatchMessage(1, 10, "hold"))
			synctest.Wait()
			h.releaseErrCh <- nil
			expectSliceEqual(t, "messages", conn.takeMessageKinds(), "ack", "result")
			time.Sleep(testHeartbeatInterval)
			expectEqual(t, "listed", len(conn.lastHeartbeat().UnackedResults), 1)
			time.Sleep(2 * testHeartbeatInterval)
			expectSliceEqual(t, "messages", conn.takeMessageKinds(), "result")
			conn.send(resultAckMessage(1, 10))
			time.Sleep(5 * testHeartbeatInterval)
			expectEqual(t, "messages after the acknowledgement", len(conn.takeMessages()), 0)
		})
	})
	t.Run("results and starts are resent after a leader change", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{Slots: 2}, func(a *Agent) { Handle(a, "hold", h.run) })
			conn := n.acceptAndWelcome()
			conn.send(dispatchMessage(1, 10, "hold"), dispatchMessage(2, 11, "hold"), dispatchMessage(3, 12, "hold"))
			synctest.Wait()
			h.releaseErrCh <- nil
			time.Sleep(1100 * time.Millisecond)
			expectSliceEqual(t, "messages", conn.takeMessageKinds(), "ack", "ack", "ack", "result", "start", "start")
			w := newWelcome()
			w.RevokedAttempts = []wire.AssignedAttempt{{Job: 3, Fence: 12}}
			conn.send(wire.Message{Welcome: w})
			expectStopCause(t, h, ErrDropped)
			time.Sleep(time.Second)
			// The messages are for different jobs, so their order is unspecified.
			expectSliceEqual(t, "messages", slices.Sorted(slices.Values(conn.takeMessageKinds())), "result", "start")
		})
	})
	t.Run("configured addresses are tried in turn, before advertised ones", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{Addrs: []string{"two:1", "http://three/base/"}}, func(*Agent) {})
			seen := map[string]int{}
			for range 3 {
				conn, _ := n.nextConn()
				seen[conn.addr]++
				conn.closeNow()
			}
			for _, addr := range []string{"http://one", "http://two:1", "http://three/base"} {
				expectEqual(t, addr, seen[addr], 1)
			}
			conn, _ := n.nextConn()
			w := newWelcome()
			w.NodeURLs = []string{"http://four", "http://one", "::bad::", "ftp://five"}
			conn.send(wire.Message{Welcome: w})
			conn.send(wire.Message{Bye: &wire.Bye{Reason: "moving", Reconnect: true}})
			clear(seen)
			for range 3 {
				conn, _ = n.nextConn()
				seen[conn.addr]++
				if len(seen) < 3 {
					conn.closeNow()
				}
			}
			expectEqual(t, "connections to the advertised address", seen["http://four"], 0)
			expectEqual(t, "addresses", len(seen), 3)
			expectSliceEqual(t, "advertised addresses", n.agent.nodeAddrs.advertisedAddrs(), "http://four")
		})
	})
	t.Run("the backoff grows with jitter and resets after a stable session", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{}, func(*Agent) {})
			n.failDialsWith(errors.New("no route"))
			time.Sleep(10 * time.Minute)
			for len(n.dialedConns) > 0 {
				<-n.dialedConns // discard any connection that the agent opened before failDialsWith was called
			}
			n.failDialsWith(nil)
			conn := n.acceptAndWelcome()
			tries := n.recordedDialTimes()
			longest := time.Duration(0)
			for i := 2; i < len(tries); i++ {
				pause := tries[i].Sub(tries[i-1])
				longest = max(longest, pause)
				if pause < minReconnectBackoff || pause > maxReconnectBackoff {
					t.Fatalf("delay %d is out of range: %s", i, pause)
				}
			}
			if longest < time.Second {
				t.Errorf("the longest delay is %s, want at least 1s", longest)
			}
			time.Sleep(stableSessionDuration)
			conn.closeNow()
			start := time.Now()
			n.nextConn()
			if pause := time.Since(start); pause > 3*minReconnectBackoff {
				t.Errorf("the delay after a stable session is too long: %s", pause)
			}
		})
	})
	t.Run("the agent does not back off until its lease expires", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{}, func(a *Agent) { Handle(a, "hold", h.run) })
			conn := n.acceptAndWelcome()
			conn.send(dispatchMessage(1, 10, "hold"))
			expectEqual(t, "running", len(h.takeStartedJobIDs()), 1)
			for range 30 {
				n.failDialsWith(errors.New("no route"))
				conn.closeNow()
				time.Sleep(9 * time.Second)
				n.failDialsWith(nil)
				conn = n.acceptAndWelcome()
				synctest.Wait()
			}
			expectEqual(t, "cancelled handlers", len(h.stopCauseCh), 0)
		})
	})
	t.Run("the agent reconnects if the node ignores the hello", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{}, func(*Agent) {})
			n.nextConn()
			n.nextConn()
		})
	})
	t.Run("the agent reconnects before its lease expires if heartbeats go unacknowledged", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			h := newBlockingHandler()
			n := startAgent(t, Config{}, func(a *Agent) { Handle(a, "hold", h.run) })
			conn := n.acceptAndWelcome()
			conn.send(dispatchMessage(1, 10, "hold"))
			expectEqual(t, "running", len(h.takeStartedJobIDs()), 1)
			conn.setIgnoreHeartbeats(true)
			_, hello := n.nextConn()
			expectEqual(t, "assigned attempts", len(hello.AssignedAttempts), 1)
			expectEqual(t, "cancelled handlers", len(h.stopCauseCh), 0)
		})
	})
}

func TestNodeRejectsAgent(t *testing.T) {
	for _, tt := range []struct {
		name string
		fail func(*fakeNode)
	}{
		{"during the handshake", func(n *fakeNode) {
			c, _ := n.nextConn()
			c.send(wire.Message{Error: &wire.Error{Code: "protocol", Message: "too old", Fatal: true}})
		}},
		{"later", func(n *fakeNode) {
			c := n.acceptAndWelcome()
			c.send(wire.Message{Error: &wire.Error{Code: "protocol", Message: "too old", Fatal: true}})
		}},
	} {
		t.Run("a fatal error makes Run return, "+tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startAgent(t, Config{}, func(*Agent) {})
				tt.fail(n)
				err := n.waitForAgentExit()
				refused, ok := errors.AsType[*RejectedError](err)
				if !ok || refused.Code != "protocol" || !strings.Contains(err.Error(), "http://one rejected the agent: too old") {
					t.Fatalf("Run returned %v, want a RejectedError", err)
				}
			})
		})
	}
	t.Run("the agent reconnects after a nonfatal error", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{}, func(*Agent) {})
			c := n.acceptAndWelcome()
			c.send(wire.Message{Error: &wire.Error{Code: "replaced", Message: "connected twice"}})
			n.acceptAndWelcome()
		})
	})
	t.Run("an error about an ignored message does not close the connection", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			n := startAgent(t, Config{}, func(a *Agent) { Handle(a, "echo", func(context.Context, *Job[int]) (int, error) { return 1, nil }) })
			c := n.acceptAndWelcome()
			c.send(wire.Message{Error: &wire.Error{Code: "unexpected_message", Message: "unknown message", IgnoredMessageKind: "twin"}}, dispatchMessage(1, 10, "echo"))
			if got := c.takeMessageKinds(); !slices.Contains(got, "result") {
				t.Errorf("got messages %q, want a result", got)
			}
		})
	})
}
