package agentconn

import (
	"context"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// Limits on the number and total size of the messages buffered for a listener.
const (
	maxListenerMessages = 1000
	maxListenerBytes    = 256 << 10
)

// SendUserMessage queues a message for an agent that is connected to this node. A nil error does
// not guarantee delivery.
//
// Any error means that the message was not sent. The error's kind is job.Unavailable, job.Conflict
// or job.Overloaded.
//
// If the message is large, SendUserMessage may have to wait for memory. It gives up after a minute,
// or earlier if ctx ends.
func (h *Hub) SendUserMessage(ctx context.Context, agent model.Key, msg *wire.AgentMessage) error {
	s, err := h.sessionOf(agent)
	if err != nil {
		return err
	}

	s.upstreamMu.Lock()
	acceptsMessages := s.announcedHello != nil && s.announcedHello.AcceptsMessages
	s.upstreamMu.Unlock()
	if !acceptsMessages {
		_, id := agent.Split()
		return job.Errorf(job.Conflict, "messages_not_supported", "agent %q does not accept messages because it has no message handler", id)
	}
	return s.sendPayload(ctx, wire.Message{AgentMessage: msg})
}

// UserMessageListener receives the user messages that an agent sends.
type UserMessageListener struct {
	agentKey         string
	messageAvailable chan struct{} // capacity 1

	mu              sync.Mutex
	messages        []*wire.AgentMessage
	bufferedBytes   int
	droppedMessages int
}

// Ready returns a channel that receives a value when messages are available to Take.
func (l *UserMessageListener) Ready() <-chan struct{} { return l.messageAvailable }

// Take removes and returns the buffered messages. dropped is the number of earlier messages that
// were discarded because the buffer was full.
func (l *UserMessageListener) Take() (messages []*wire.AgentMessage, dropped int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	messages, dropped = l.messages, l.droppedMessages
	l.messages = nil
	l.bufferedBytes = 0
	l.droppedMessages = 0
	return messages, dropped
}

// add buffers a message, and returns the number of older messages that were dropped to make space.
func (l *UserMessageListener) add(msg *wire.AgentMessage) (dropped int) {
	l.mu.Lock()
	defer l.mu.Unlock()

	l.messages = append(l.messages, msg)
	l.bufferedBytes += userMessageSize(msg)
	for l.isOverLimit() {
		l.bufferedBytes -= userMessageSize(l.messages[0])
		l.messages[0] = nil
		l.messages = l.messages[1:]
		l.droppedMessages++
		dropped++
	}

	chanutil.Notify(l.messageAvailable)
	return dropped
}

// isOverLimit reports whether the oldest message must be dropped. A single message of any size fits. l.mu must
// be held.
func (l *UserMessageListener) isOverLimit() bool {
	hasTooManyBytes := l.bufferedBytes > maxListenerBytes && len(l.messages) > 1
	return hasTooManyBytes || len(l.messages) > maxListenerMessages
}

func userMessageSize(msg *wire.AgentMessage) int {
	return len(msg.Topic) + len(msg.Data) + len(msg.Bytes) + wire.ChunkOverheadBytes
}

// ListenForUserMessages returns a listener for the future messages that an agent sends while it is
// connected to this node. The caller must call StopListening.
func (h *Hub) ListenForUserMessages(agent model.Key) *UserMessageListener {
	l := &UserMessageListener{agentKey: string(agent), messageAvailable: make(chan struct{}, 1)}
	h.listeners.add(l.agentKey, l)
	return l
}

// StopListening unregisters a listener.
func (h *Hub) StopListening(l *UserMessageListener) { h.listeners.remove(l.agentKey, l) }

// handleUserMessage delivers a message from the agent to its listeners. If there are none, the
// message is discarded.
func (s *session) handleUserMessage(msg *wire.AgentMessage) {
	if s.hub.listeners.count.Load() == 0 || !s.mayUseAgentID() {
		return
	}

	msg.Topic = sanitizeText(msg.Topic, maxReasonBytes)
	if len(msg.Data) > 0 && !msg.Data.Valid() {
		msg.Data, msg.Bytes = nil, msg.Data
	}
	for _, listener := range s.hub.listeners.get(s.agentKey) {
		dropped := listener.add(msg)
		s.hub.metrics.userMessagesDropped.Add(float64(dropped))
	}
}
