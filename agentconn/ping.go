package agentconn

import (
	"context"
	"time"
)

// pingInterval is the time between WebSocket pings to an agent whose heartbeats are further apart.
// Without them, a proxy would close the idle connection.
const pingInterval = 20 * time.Second

// schedulePing sends the next ping after pingInterval, if the agent needs pings. s.mu must be held.
func (s *session) schedulePing() {
	needsPings := s.heartbeats.silenceTimeout > maxMissedHeartbeats*pingInterval
	if needsPings && s.pingTimer == nil && s.closeReason == nil {
		s.pingTimer = time.AfterFunc(pingInterval, s.ping)
	}
}

func (s *session) ping() {
	s.mu.Lock()
	s.pingTimer = nil
	s.schedulePing()
	isIdle := !s.sendQueue.writerActive && s.closeReason == nil
	s.mu.Unlock()
	if !isIdle {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), writeTimeout)
	defer cancel()
	s.setWriteDeadline()
	_ = s.conn.Ping(ctx) // only missing heartbeats show that an agent is gone
}
