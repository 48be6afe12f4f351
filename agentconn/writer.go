package agentconn

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"time"

	"github.com/coder/websocket"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// sendQueue holds the messages waiting to be written to the agent. It is guarded by session.mu.
type sendQueue struct {
	msgs              []wire.Message
	unwrittenMessages int // len(msgs) plus the number of messages in the batch being written
	unwrittenBytes    int // approximate size of the unwritten dispatches, calls and user messages
	// writerActive is set while a writer goroutine is running. After a writer has closed the
	// session, writerActive stays set so that no new writer starts.
	writerActive bool
}

// sendToAgent queues messages for the agent without blocking. If the queue exceeds its limit on the
// number of messages, the session is closed. The size of dispatches is not checked here, because the
// leader already limits it.
func (s *session) sendToAgent(msgs []wire.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enqueue(msgs)
	s.startWriter()
}

// sendWithNextFrame queues messages that can wait until the node sends the agent another message.
func (s *session) sendWithNextFrame(msgs []wire.Message) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.enqueue(msgs)
}

// enqueue adds msgs to the send queue, and updates the session's state from what the leader tells the
// agent. s.mu must be held.
func (s *session) enqueue(msgs []wire.Message) {
	if s.closeReason != nil {
		// Dropping a dispatch is safe. The session's final envelope lists the dispatches that the agent may
		// have received, so the leader learns that this one never arrived.
		return
	}

	for _, m := range msgs {
		switch {
		case m.Welcome != nil:
			s.welcomeSent = true
			s.heartbeats.dispatchNumbersRequired = m.Welcome.DispatchSeq != 0
			s.resume.leaseMillis = m.Welcome.LeaseMillis
			s.resume.restoreIndex = m.Welcome.RestoreIndex
			m.Welcome = s.addNodeInfoToWelcome(*m.Welcome)
			s.attempts.untrack(m.Welcome.RevokedAttempts...)
		case m.HeartbeatAck != nil:
			s.heartbeats.lastAckedSeq = max(s.heartbeats.lastAckedSeq, m.HeartbeatAck.HeartbeatSeq)
			s.heartbeats.lastAckedAt = time.Now()
			s.attempts.untrack(m.HeartbeatAck.RevokedAttempts...)
		case m.ResultAck != nil:
			s.attempts.untrack(wire.AssignedAttempt{Job: m.ResultAck.Job, Fence: m.ResultAck.Fence})
		case m.Cancel != nil && m.Cancel.Revoked:
			s.attempts.untrack(wire.AssignedAttempt{Job: m.Cancel.Job, Fence: m.Cancel.Fence})
		case m.StoreOutputAck != nil:
			continue // it is meant for this node
		case m.Nodes != nil && !s.welcomeSent:
			continue // the welcome will include the node URLs
		case m.Dispatch != nil && !s.welcomeSent:
			// The leader's welcome message was lost, and the agent accepts no dispatches before a
			// welcome. Drop this dispatch. The leader resends the welcome and the dispatch when the
			// session is announced again.
			continue
		case m.Dispatch != nil:
			s.sendQueue.unwrittenBytes += m.Msgsize()
		}

		s.heartbeats.highestDispatchNumber = max(s.heartbeats.highestDispatchNumber, dispatchNumberOf(&m))
		s.sendQueue.msgs = wire.AppendPooled(s.sendQueue.msgs, &m)
		s.sendQueue.unwrittenMessages++
	}

	if s.sendQueue.unwrittenMessages > maxSendQueueMessages+2*s.agentSlots {
		s.beginCloseLocked(closeReason{
			code:               "slow_agent",
			reason:             "the agent is reading too slowly",
			skipCloseHandshake: true,
		})
	}
}

// sendQueueHasRoom reports whether a message of the given size may be queued. s.mu must be held.
func (s *session) sendQueueHasRoom(size int) bool {
	// An empty queue accepts any message. Otherwise, a message larger than the limit could never be sent.
	return s.sendQueue.unwrittenBytes == 0 || s.sendQueue.unwrittenBytes+size <= s.hub.cfg.MaxSendQueueBytes
}

// dispatchNumberOf returns a message's dispatch sequence number, or zero if it has none.
func dispatchNumberOf(m *wire.Message) uint64 {
	switch {
	case m.Dispatch != nil:
		return m.Dispatch.DispatchSeq
	case m.HeartbeatAck != nil:
		return m.HeartbeatAck.DispatchSeq
	case m.Welcome != nil:
		return m.Welcome.DispatchSeq
	}
	return 0
}

// addNodeInfoToWelcome returns a copy of w with this node's details filled in. It also derives the
// session's read timeout from the heartbeat interval.
func (s *session) addNodeInfoToWelcome(w wire.Welcome) *wire.Welcome {
	w.SessionID = s.id
	w.NodeID = s.hub.cfg.NodeID
	w.NodeURLs = s.hub.cfg.NodeURLs()
	w.Name = s.assignedName
	w.ResendOutput = true

	if w.HeartbeatIntervalMillis > 0 {
		s.heartbeats.silenceTimeout = maxMissedHeartbeats * time.Duration(w.HeartbeatIntervalMillis) * time.Millisecond
		_ = s.socket.SetReadDeadline(time.Now().Add(s.heartbeats.silenceTimeout))
		s.schedulePing()
	}
	return &w
}

// takeSendQueue removes and returns the queued messages, along with the closeReason if the session
// is closing. The previous batch must already have been written.
func (s *session) takeSendQueue() ([]wire.Message, *closeReason) {
	s.mu.Lock()
	defer s.mu.Unlock()

	msgs := s.sendQueue.msgs
	// The batch counts toward the queue's limits until it has been written. The loop below adds up its bytes.
	s.sendQueue = sendQueue{unwrittenMessages: len(msgs), writerActive: true}
	s.writingPayloads.release()
	s.writingPayloads = s.queuedPayloads
	s.queuedPayloads = nil

	// Mark the dispatches before they are written, because even a write that fails may reach the agent.
	for i := range msgs {
		m := &msgs[i]
		switch {
		case m.Dispatch != nil:
			s.sendQueue.unwrittenBytes += m.Msgsize()
			s.attempts.markDispatched(attemptKey{m.Dispatch.Job, m.Dispatch.Fence})
			s.attempts.recordSecrets(m.Dispatch)
		case m.Call != nil, m.AgentMessage != nil:
			s.sendQueue.unwrittenBytes += m.Msgsize()
		}
	}
	return msgs, s.closeReason
}

// setWriteDeadline sets the deadline for the next write.
func (s *session) setWriteDeadline() {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closeReason == nil:
		_ = s.socket.SetWriteDeadline(time.Now().Add(writeTimeout))
	case !s.closeReason.skipCloseHandshake:
		_ = s.socket.SetWriteDeadline(time.Now().Add(closeTimeout))
	}
}

// writeLoop writes queued messages until the queue is empty or the session ends.
func (s *session) writeLoop(ctx context.Context) {
	for more := true; more; {
		msgs, closing := s.takeSendQueue()
		if ended := s.writeBatch(ctx, msgs, closing); ended {
			close(s.writerDone)
			return
		}
		wire.ReleasePooled(msgs)

		s.mu.Lock()
		s.writingPayloads.release()
		more = len(s.sendQueue.msgs) > 0 || s.closeReason != nil
		if !more {
			s.sendQueue = sendQueue{} // clears writerActive, so the next message starts a new writer
		}
		s.mu.Unlock()
	}
}

// writeBatch writes msgs, and then closes the session if closing is not nil. It returns true if the
// session has ended.
func (s *session) writeBatch(ctx context.Context, msgs []wire.Message, closing *closeReason) bool {
	if closing != nil && closing.skipCloseHandshake {
		return true
	}

	if err := s.writeAsFrames(ctx, msgs); err != nil {
		reason := s.closeReasonForLostConnection()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			reason.code = "slow_agent"
			reason.reason = "the agent is reading too slowly"
		}
		s.beginClose(*reason)
		// Unblock the reader explicitly, because beginClose does nothing if the session was already closing.
		_ = s.socket.SetDeadline(time.Unix(1, 0))
		return true
	}

	if closing == nil {
		return false
	}
	if closing.waitForAgentToClose {
		chanutil.WaitTimeout(s.readerDone, stopTimeout/2)
	}
	s.closeGracefully(closing)
	return true
}

// closeGracefully performs the WebSocket close handshake, waiting at most closeTimeout.
func (s *session) closeGracefully(closing *closeReason) {
	_ = s.socket.SetDeadline(time.Now().Add(closeTimeout))
	_ = s.conn.Close(closing.webSocketStatus, textutil.ValidUTF8Prefix(closing.reason, 120)) // a close frame has room for 123 bytes
	_ = s.socket.SetDeadline(time.Unix(1, 0))                                                // unblock the reader
}

// writeAsFrames writes msgs in frames of about wire.TargetFrameSize.
func (s *session) writeAsFrames(ctx context.Context, msgs []wire.Message) error {
	if len(msgs) == 0 {
		return nil
	}

	buf := s.hub.getBuffer()
	defer s.hub.putBuffer(buf)
	for len(msgs) > 0 {
		n := wire.MessagesInNextFrame(msgs)
		if err := s.writeFrame(ctx, buf, msgs[:n]); err != nil {
			return err
		}
		msgs = msgs[n:]
	}
	return nil
}

// writeFrame writes msgs as one frame. If a message cannot be encoded, writeFrame logs and drops
// that message, and sends each remaining message in a separate frame.
func (s *session) writeFrame(ctx context.Context, buf *[]byte, msgs []wire.Message) (err error) {
	*buf, err = wire.AppendFrame((*buf)[:0], s.wireFormat, msgs)
	if err != nil {
		if len(msgs) == 1 {
			s.hub.log.ErrorContext(ctx, "dropped a message that could not be encoded",
				obs.Agent(s.agentKey), slog.String("kind", msgs[0].Kind().String()), obs.Err(err))
			return nil
		}
		for i := range msgs {
			if err := s.writeFrame(ctx, buf, msgs[i:i+1]); err != nil {
				return err
			}
		}
		return nil
	}

	typ := websocket.MessageText
	if s.wireFormat.IsBinary() {
		typ = websocket.MessageBinary
	}
	s.setWriteDeadline()
	if err := s.conn.Write(ctx, typ, *buf); err != nil {
		return err
	}

	s.hub.metrics.framesOut.Inc()
	s.hub.metrics.messagesOut.Add(float64(len(msgs)))
	s.hub.metrics.bytesOut.Add(float64(len(*buf)))
	return nil
}
