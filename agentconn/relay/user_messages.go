package relay

import (
	"context"
	"encoding/binary"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wire"
)

// SendUserMessage sends a message to an agent, whichever node it is connected to.
func (r *Relay) SendUserMessage(ctx context.Context, to *model.Agent, p *wire.AgentMessage) error {
	node := r.nodeIDOfAgent(to)
	if node == r.nodeID {
		return r.hub.SendUserMessage(ctx, to.Key(), p)
	}
	body, err := wire.AppendEnvelopes(nil, []wire.Envelope{{Agent: string(to.Key()), Messages: []wire.Message{{AgentMessage: p}}}})
	if err != nil {
		return err
	}
	_, err = r.mesh.Call(ctx, node, methodSendUserMessage, body)
	return err
}

func (r *Relay) serveSendUserMessage(ctx context.Context, _ string, body []byte) ([]byte, error) {
	envs, err := wire.DecodeEnvelopes(body, peerDecodeLimits())
	if err != nil || len(envs) != 1 || len(envs[0].Messages) != 1 || envs[0].Messages[0].AgentMessage == nil {
		return nil, job.Errorf(job.Invalid, "invalid_request", "the request does not contain a message")
	}
	return nil, r.hub.SendUserMessage(ctx, model.Key(envs[0].Agent), envs[0].Messages[0].AgentMessage)
}

// ListenForUserMessages listens for messages from an agent that is connected to the given node,
// until ctx is done. It calls onItem with each batch of messages. The "dropped" argument is the
// number of messages that were lost before the batch.
func (r *Relay) ListenForUserMessages(ctx context.Context, node string, agent model.Key, onItem func(messages []*wire.AgentMessage, dropped int) error) error {
	if node == r.nodeID || node == "" || r.mesh == nil {
		return r.streamLocalUserMessages(ctx, agent, onItem)
	}
	for b, err := range r.mesh.Stream(ctx, node, methodUserMessageStream, []byte(agent)) {
		if err != nil {
			return err
		}
		dropped, n := binary.Uvarint(b)
		if n <= 0 {
			return job.Errorf(job.Invalid, "invalid_response", "the number of dropped messages is missing")
		}
		msgs, err := wire.DecodeFrame(wire.Msgpack, b[n:], peerDecodeLimits())
		if err != nil {
			return err
		}
		var messages []*wire.AgentMessage
		for i := range msgs {
			if p := msgs[i].AgentMessage; p != nil {
				messages = append(messages, p)
			}
		}
		if err := onItem(messages, int(min(dropped, 1<<30))); err != nil {
			return err
		}
	}
	return nil
}

func (r *Relay) streamLocalUserMessages(ctx context.Context, agent model.Key, onItem func(messages []*wire.AgentMessage, dropped int) error) error {
	l := r.hub.ListenForUserMessages(agent)
	defer r.hub.StopListening(l)
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-l.Ready():
		}
		if messages, dropped := l.Take(); len(messages) > 0 {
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
		b, err := wire.AppendFrame(binary.AppendUvarint(nil, uint64(dropped)), wire.Msgpack, msgs) //nolint:gosec // not negative
		if err != nil {
			return err
		}
		return send(b)
	})
}
