package agentconn

import (
	"context"
	"log/slog"
	"maps"
	"net"
	"sync"
	"time"

	"github.com/orrery-io/orrery/internal/wire"
)

// The node throttles an agent that keeps sending useless messages, because those messages cost work
// on the node and on the leader. Throttling stops such an agent from slowing down other agents, and
// it persists across reconnects. Examples of useless messages are:
//   - Results for attempts that were never assigned to the agent.
//   - Replies to finished calls.
//   - Heartbeats that are sent too often.
//
// A few useless messages are tolerated, because any agent may send some after a reconnect.
const (
	// allowedPenaltyPerSecond is the number of penalty points per second that an agent may incur
	// without being throttled. allowedPenaltyBurst is the number of points allowed in a short
	// burst. A useless message normally costs 1 point.
	allowedPenaltyPerSecond = 500
	allowedPenaltyBurst     = 10_000
	// unknownAttemptPenalty is the penalty for a message about an attempt that is not assigned to
	// the agent. It is higher than the normal penalty because such a message makes the leader query
	// the database.
	unknownAttemptPenalty = 20
	// protocolErrorPenalty is the penalty for a connection that is closed with a protocol error.
	protocolErrorPenalty = 1000
	// maxThrottlePause is the longest that the node stops reading from a throttled agent. The node
	// therefore still reads that agent's messages occasionally.
	//
	// maxPenaltyDebt caps an agent's accumulated penalty. The penalty decreases over time, and even
	// the largest penalty reaches zero within this duration.
	maxThrottlePause = 2 * time.Second
	maxPenaltyDebt   = time.Minute
	// debtPruneThreshold is the number of entries in abuseThrottle at which it starts to delete the
	// entries whose penalty has expired.
	debtPruneThreshold = 1000
	// minHeartbeatInterval is the shortest interval between heartbeats that is not penalized.
	minHeartbeatInterval = 100 * time.Millisecond
)

// abuseThrottle tracks penalties by agent and by host. A penalty works like a debt that is paid off
// at a constant rate, allowedPenaltyPerSecond. It is therefore enough to store the time at which
// each debt will reach zero.
type abuseThrottle struct {
	mu               sync.Mutex
	penaltyPaidOffAt map[string]time.Time
}

// addPenalty adds n to an agent's penalty, and returns how long to pause reading from the agent.
func (t *abuseThrottle) addPenalty(now time.Time, agent string, n int) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	until, hasDebt := t.penaltyPaidOffAt[agent]
	if n == 0 && !hasDebt {
		return 0
	}
	if until.Before(now) {
		until = now
	}
	until = until.Add(time.Duration(n) * time.Second / allowedPenaltyPerSecond)
	if maxUntil := now.Add(maxPenaltyDebt); until.After(maxUntil) {
		until = maxUntil
	}
	if len(t.penaltyPaidOffAt) >= debtPruneThreshold {
		maps.DeleteFunc(t.penaltyPaidOffAt, func(_ string, at time.Time) bool { return at.Before(now) })
	}
	if t.penaltyPaidOffAt == nil {
		t.penaltyPaidOffAt = make(map[string]time.Time)
	}
	t.penaltyPaidOffAt[agent] = until
	return min(max(until.Sub(now)-allowedPenaltyBurst*time.Second/allowedPenaltyPerSecond, 0), maxThrottlePause)
}

// pauseForPenalty charges the pending penalty to the agent, and sleeps if the agent has exceeded
// its allowance.
func (s *session) pauseForPenalty(ctx context.Context) {
	pause := s.hub.abuseThrottle.addPenalty(time.Now(), s.agentKey, s.pendingPenalty)
	s.pendingPenalty = 0
	if pause == 0 {
		return
	}
	s.hub.metrics.throttlePauses.Inc()
	if !s.throttleWarningSent {
		s.throttleWarningSent = true
		s.hub.log.LogAttrs(ctx, slog.LevelWarn, "throttling an agent that sends too many useless messages", s.logAttrs()...)
		s.sendToAgent([]wire.Message{{Error: &wire.Error{
			Code: "throttled", IgnoredMessageKind: "result", Message: "the node is throttling this agent because it sends too many useless messages, such as " +
				"results for unassigned attempts, replies to finished calls, or unexpected message kinds",
		}}})
	}
	sleepUnlessDone(s.writerDone, pause)
}

// abusiveHostDelay is the delay added to connection requests from a host whose agents repeatedly
// violate the protocol. Throttling each agent is not enough, because an agent can evade that by
// using a new ID each time, or by disconnecting right after its hello.
//
// The delay is short because well-behaved agents may share the host's address.
const abusiveHostDelay = 250 * time.Millisecond

// hostThrottleKey returns the abuseThrottle key for the host of a remote address. The key starts
// with a space, so it cannot collide with an agent's key.
func hostThrottleKey(remote string) string {
	host, _, _ := net.SplitHostPort(remote)
	return " " + host
}

// delayAbusiveHost sleeps before an upgrade if the remote host has exceeded its penalty allowance.
func (h *Hub) delayAbusiveHost(remote string) {
	if h.abuseThrottle.addPenalty(time.Now(), hostThrottleKey(remote), 0) > 0 {
		h.metrics.throttlePauses.Inc()
		time.Sleep(abusiveHostDelay)
	}
}

// penalizeProtocolError penalizes an agent whose connection was closed with an error. If the error
// is fatal, the agent's host is penalized too.
func (t *abuseThrottle) penalizeProtocolError(agent, remote string, e *wire.Error) {
	if agent != "" {
		t.addPenalty(time.Now(), agent, protocolErrorPenalty)
	}
	if e.Fatal {
		t.addPenalty(time.Now(), hostThrottleKey(remote), protocolErrorPenalty)
	}
}

// droppedLogBytesPerSecond is the maximum rate at which the node reads log lines that it then has
// to drop. The limit is generous for two reasons:
//   - Excessive logging is not a protocol violation.
//   - The agent's heartbeats can be queued behind megabytes of logs in the socket buffers. If the
//     node read slowly, the heartbeats would arrive too late.
const droppedLogBytesPerSecond = 16 << 20

// pauseForDroppedLogs sleeps to enforce droppedLogBytesPerSecond. The pause slows down the job's
// handler, as if the handler were writing its logs to a slow pipe.
func (s *throttleState) pauseForDroppedLogs(ended <-chan struct{}) {
	if pause := time.Duration(s.droppedLogBytes) * time.Second / droppedLogBytesPerSecond; pause >= time.Millisecond {
		s.droppedLogBytes = 0
		sleepUnlessDone(ended, pause)
	}
}

func sleepUnlessDone(ended <-chan struct{}, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ended:
	}
}
