package relay

import (
	"context"

	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/chanutil"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

// SendUserMessage sends a message to an agent, whichever node it is connected to.
func (r *Relay) SendUserMessage(ctx context.Context, agent *model.Agent, msg *wire.AgentMessage) error {
	node := r.nodeIDOfAgent(agent)
	if node == r.nodeID {
		return r.hub.SendUserMessage(ctx, agent.Key(), msg)
	}

	env := wire.Envelope{Agent: string(agent.Key()), Messages: []wire.Message{{AgentMessage: msg}}}
	body, err := wire.AppendEnvelopes(nil, []wire.Envelope{env})
	if err != nil {
		return err
	}
	_, err = r.mesh.Call(ctx, node, methodSendUserMessage, body)
	return err
}

func (r *Relay) serveSendUserMessage(ctx context.Context, _ string, body []byte) ([]byte, error) {
	envs, err := decodeRequest(body, wire.KindAgentMessage)
	if err != nil {
		return nil, err
	}
	return nil, r.hub.SendUserMessage(ctx, model.Key(envs[0].Agent), envs[0].Messages[0].AgentMessage)
}

// ListenForUserMessages listens for messages from an agent that is connected to the given node,
// until ctx is done. It calls onItem with each batch of messages. The "dropped" argument is the
// number of messages that were lost before the batch.
func (r *Relay) ListenForUserMessages(
	ctx context.Context, node string, agent model.Key, onItem func(messages []*wire.AgentMessage, dropped int) error,
) error {
	if r.isLocal(node) {
		return r.streamLocalUserMessages(ctx, agent, onItem)
	}
	return r.receiveMessages(ctx, node, methodUserMessageStream, []byte(agent), func(m *wire.Message, dropped int) error {
		return onItem([]*wire.AgentMessage{m.AgentMessage}, dropped)
	})
}

func (r *Relay) streamLocalUserMessages(
	ctx context.Context, agent model.Key, onItem func(messages []*wire.AgentMessage, dropped int) error,
) error {
	listener := r.hub.ListenForUserMessages(agent)
	defer r.hub.StopListening(listener)
	for {
		if !chanutil.Wait(ctx, listener.Ready()) {
			return context.Cause(ctx)
		}
		if messages, dropped := listener.Take(); len(messages) > 0 {
			if err := onItem(messages, dropped); err != nil {
				return err
			}
		}
	}
}

// serveUserMessageStream streams the messages of a local agent to another node.
func (r *Relay) serveUserMessageStream(ctx context.Context, _ string, body []byte, send func([]byte) error) error {
	return r.streamLocalUserMessages(ctx, model.Key(body), func(messages []*wire.AgentMessage, dropped int) error {
		msgs := make([]wire.Message, len(messages))
		for i, p := range messages {
			msgs[i].AgentMessage = p
		}
		return sendMessages(send, dropped, msgs...)
	})
}
