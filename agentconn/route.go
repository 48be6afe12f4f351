package agentconn

import (
	"context"

	"github.com/coder/websocket"

	"github.com/orrery-io/orrery/internal/shared/wire"
)

// handleMessages routes the agent's messages according to wire.Kind.Route. It returns a non-nil
// closeReason if the session must end.
func (s *session) handleMessages(ctx context.Context, msgs []wire.Message) *closeReason {
	forLeader, reason := s.routeMessages(ctx, msgs)
	if output := s.takeDueOutput(); len(output) > 0 {
		forLeader = append(output, forLeader...)
	}
	if len(forLeader) == 0 {
		return reason
	}

	if !s.trackAttempts(forLeader) {
		return fatalViolation("too_many_attempts", "the agent reported more attempts than can be assigned to one agent")
	}
	s.publishToLogSubscribers(forLeader)
	s.forwardToLeader(forLeader)
	return reason
}

// routeMessages validates msgs and returns those that must be sent to the leader, in order. It
// delivers call messages and user messages directly, without involving the leader.
func (s *session) routeMessages(ctx context.Context, msgs []wire.Message) (forLeader []wire.Message, reason *closeReason) {
	kept := 0
	for i := range msgs {
		m := &msgs[i]
		kind := m.Kind()
		route := kind.Route()
		if route&wire.ToCaller != 0 {
			if reason := s.handleCallMessage(m); reason != nil {
				return msgs[:kept], reason
			}
			continue
		}
		if route&wire.ToMessageSubscribers != 0 {
			s.handleUserMessage(m.AgentMessage)
			continue
		}
		if route&wire.ToLeader == 0 {
			s.ignoreUnexpected(kind)
			continue
		}

		if rejection := rejectionForInvalidValue(m); rejection != nil {
			s.sendToAgent([]wire.Message{*rejection})
			continue
		}
		if reason := s.validateAndSanitizeMessage(kind, m); reason != nil {
			return msgs[:kept], reason
		}
		if isServedByNode(m.Step) {
			s.serveStep(ctx, m.Step)
			continue
		}

		switch {
		case m.Result != nil:
			s.endOutput(m.Result)
			s.markOutputDue(attemptKey{m.Result.Job, m.Result.Fence})
		case m.Step != nil:
			s.markOutputDue(attemptKey{m.Step.Job, m.Step.Fence})
		case m.Checkpoint != nil:
			s.keepOutputBefore(m.Checkpoint)
		}
		if kept < i {
			msgs[kept] = *m
		}
		kept++
		if kind == wire.KindBye {
			return msgs[:kept], &closeReason{
				code:            "bye",
				reason:          "the agent disconnected gracefully",
				webSocketStatus: websocket.StatusNormalClosure,
			}
		}
	}
	return msgs[:kept], nil
}

// ignoreUnexpected handles a message of a kind that agents should not send: it discards the message
// and increments a metric. The agent receives an error only for the first unexpected message of
// each kind.
func (s *session) ignoreUnexpected(kind wire.Kind) {
	name := kind.String()
	s.hub.metrics.unexpectedMessages.WithLabelValues(name).Inc()

	if s.unexpectedKindsBitmask&(1<<kind) != 0 {
		return
	}
	s.unexpectedKindsBitmask |= 1 << kind
	s.sendToAgent([]wire.Message{{Error: &wire.Error{
		Code:               "unexpected_message",
		Message:            "the node ignored an unexpected " + name + " message",
		IgnoredMessageKind: name,
	}}})
}

// forwardToLeader sends the agent's messages to the leader. Log lines and progress are buffered for
// up to logFlushInterval, and all other messages are sent immediately. An attempt's buffered lines
// and progress are always sent before its result.
func (s *session) forwardToLeader(msgs []wire.Message) {
	s.upstreamMu.Lock()
	defer s.upstreamMu.Unlock()

	msgs = s.unackedRejects.trackAndInsertUnacked(msgs, s.lastAckedHeartbeat())
	msgs = s.bufferLogsAndProgress(msgs)
	if len(msgs) > 0 {
		s.sendToLeader(wire.Envelope{Messages: msgs})
	}
}
