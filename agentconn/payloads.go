package agentconn

import (
	"context"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/overload/memory"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// maxPayloadMemoryWait limits how long a call or user message waits for memory. It is longer than the
// write timeout, which disconnects an agent that has stopped reading and frees its memory.
const maxPayloadMemoryWait = time.Minute

var errNoPayloadMemory = job.Errorf(job.Overloaded, "agent_busy", "the agent's node has reached its memory limit for payloads queued for agents").
	WithHint("try again in a second, or raise --memory")

// payloadCharges holds the charges of the calls and user messages that a session has yet to write.
type payloadCharges []memory.Charge

func (p *payloadCharges) release() {
	for i := range *p {
		(*p)[i].Release()
	}
	*p = nil
}

func errAgentNotConnected(agent model.Key) error {
	_, id := agent.Split()
	return job.Errorf(job.Unavailable, "agent_not_connected", "agent %q is not connected", id)
}

// sessionOf returns the session that receives an agent's calls and messages.
func (h *Hub) sessionOf(agent model.Key) (*session, error) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	if s := h.sessionsByAgent[string(agent)]; s != nil {
		return s, nil
	}
	return nil, errAgentNotConnected(agent)
}

// sendPayload queues a call, a user message or the response to a step. Each session encodes its own
// copy, so sendPayload first waits for that much memory. A broadcast therefore proceeds only as fast as
// the agents read.
func (s *session) sendPayload(ctx context.Context, m wire.Message) error {
	charge := s.hub.cfg.Memory.NewCharge()
	size := m.Msgsize()
	if !charge.Grow(memory.Output, int64(size)) {
		ctx, cancel := context.WithTimeout(ctx, maxPayloadMemoryWait)
		defer cancel()
		if charge.Wait(ctx, int64(size)) != nil {
			return errNoPayloadMemory
		}
	}

	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closeReason != nil || !s.welcomeSent:
		charge.Release()
		return errAgentNotConnected(model.Key(s.agentKey))
	case !s.sendQueueHasRoom(size):
		charge.Release()
		_, id := model.Key(s.agentKey).Split()
		return job.Errorf(job.Overloaded, "agent_busy", "agent %q is reading too slowly, and its send queue is full", id)
	}

	s.queuedPayloads = append(s.queuedPayloads, charge)
	s.sendQueue.unwrittenBytes += size
	s.enqueue([]wire.Message{m})
	s.startWriter()
	return nil
}
