package scheduler

import (
	"context"

	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// deferredEffects collects the envelopes to send and the commands to propose after a state change.
// Handlers fill it while holding the mutex, and the effects are executed after the mutex is
// released.
type deferredEffects struct {
	envelopes []wire.Envelope
	// envelopeIndexBySession maps a session ID to an index in envelopes. Further messages for the
	// session are appended to the envelope at that index.
	envelopeIndexBySession map[string]int
	proposals              []pendingProposal
	// afterUnlock holds functions that must run without the mutex, such as database reads.
	afterUnlock []func(ctx context.Context)
}

// envelopeOutbox holds outgoing envelopes, oldest first. Only one goroutine at a time, the sender,
// delivers envelopes, including those that other goroutines have added.
//
// This keeps messages in order. With concurrent senders, an agent could be ordered to drop an
// attempt before it receives the earlier message that accepted the attempt's result.
type envelopeOutbox struct {
	envelopes    []wire.Envelope
	senderActive bool
}

// push appends envelopes to the outbox. It returns true if there are envelopes to send and no other
// goroutine is sending. The caller is then the sender, and must call [envelopeOutbox.take] until
// the result is empty.
func (o *envelopeOutbox) push(envelopes []wire.Envelope) (sender bool) {
	o.envelopes = append(o.envelopes, envelopes...)
	sender = !o.senderActive && len(o.envelopes) > 0
	o.senderActive = o.senderActive || sender
	return sender
}

// take removes and returns all envelopes. If there are none, it clears senderActive, and the
// calling goroutine must stop sending.
func (o *envelopeOutbox) take() []wire.Envelope {
	envelopes := o.envelopes
	o.envelopes = nil
	o.senderActive = len(envelopes) > 0
	return envelopes
}

// withLockThenRunEffects calls f with the mutex held, and then executes the effects that f collected.
func (t *leaderTerm) withLockThenRunEffects(ctx context.Context, f func(fx *deferredEffects)) {
	var fx deferredEffects
	t.mu.Lock()
	f(&fx)
	isSender := t.agentOutbox.push(fx.envelopes)
	t.mu.Unlock()

	if isSender {
		t.flushOutbox()
	}
	t.proposalQueue.push(fx.proposals)
	for _, f := range fx.afterUnlock {
		f(ctx)
	}
}

// flushOutbox sends envelopes until the outbox is empty.
func (t *leaderTerm) flushOutbox() {
	for {
		t.mu.Lock()
		envelopes := t.agentOutbox.take()
		t.mu.Unlock()
		if len(envelopes) == 0 {
			return
		}
		t.scheduler.cfg.SendToAgents(envelopes)
		for i := range envelopes {
			wire.ReleasePooled(envelopes[i].Messages)
		}
	}
}

// sendToAgent queues a message for the agent's current session. It drops the message if the agent
// is disconnected.
func (fx *deferredEffects) sendToAgent(a *agent, m wire.Message) {
	if a.connected() {
		fx.sendToSession(a.newEnvelope(), m)
	}
}

// sendToSession queues a message for the session that the given envelope is addressed to.
func (fx *deferredEffects) sendToSession(address wire.Envelope, m wire.Message) {
	// If the latest envelope is for this session, the map lookup can be skipped. An envelope that closes the
	// session takes no more messages.
	if n := len(fx.envelopes); n > 0 {
		last := &fx.envelopes[n-1]
		if last.Session == address.Session && last.CloseSessionError == nil {
			last.Messages = wire.AppendPooled(last.Messages, &m)
			return
		}
	}

	if i, ok := fx.envelopeIndexBySession[address.Session]; ok {
		fx.envelopes[i].Messages = wire.AppendPooled(fx.envelopes[i].Messages, &m)
		return
	}

	if fx.envelopeIndexBySession == nil {
		fx.envelopeIndexBySession = make(map[string]int)
	}
	fx.envelopeIndexBySession[address.Session] = len(fx.envelopes)
	fx.envelopes = append(fx.envelopes, wire.Envelope{
		Session:  address.Session,
		Node:     address.Node,
		Agent:    address.Agent,
		Messages: wire.AppendPooled(nil, &m),
	})
}

// closeSession queues a request to close the session. The agent receives the given error as the
// reason.
func (fx *deferredEffects) closeSession(address wire.Envelope, cause *wire.Error) {
	delete(fx.envelopeIndexBySession, address.Session)
	fx.envelopes = append(fx.envelopes, wire.Envelope{
		Session:           address.Session,
		Node:              address.Node,
		Agent:             address.Agent,
		CloseSessionError: cause,
	})
}

// queueProposal queues c to be proposed. If the done callback is not nil, it is called with the
// outcome while the mutex is held.
//
// The item has the default namespace, so c must not be a command that checks its namespace.
func (fx *deferredEffects) queueProposal(c command.Command, done func(r command.Result, err error, fx *deferredEffects)) {
	fx.proposals = append(fx.proposals, pendingProposal{item: command.Item{Command: c}, onResult: done})
}
