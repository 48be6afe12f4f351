package client

import (
	"context"
	"iter"
	"net/http"

	"github.com/orrery-io/orrery/api"
)

// SendMessage sends a one-way message of up to 1 MiB to an agent. A []byte is sent as raw bytes,
// and any other value is encoded with encoding/json. The topic is optional.
//
// A nil error means only that the node passed the message to the agent's connection. Agents do not
// acknowledge messages.
func (s *AgentsService) SendMessage(ctx context.Context, agent, topic string, message any) error {
	r := request{
		method: http.MethodPost,
		path:   agentPath(agent) + "/messages",
		query:  params{"topic": topic}.encode(),
		header: http.Header{},
		body:   message,
	}
	if raw, ok := message.([]byte); ok {
		r.header.Set("Content-Type", "application/octet-stream")
		r.body = encodedBody(raw)
	}
	return s.client.do(ctx, r, nil)
}

// Messages returns an iterator over the messages that an agent sends from now on, regardless of
// which node the agent is connected to. It runs until ctx is done or an error occurs. If the
// connection is lost, Messages reconnects, but messages sent in the meantime are lost.
func (s *AgentsService) Messages(ctx context.Context, agent string) iter.Seq2[api.AgentMessage, error] {
	return followJSON[api.AgentMessage](ctx, s.client, get(agentPath(agent)+"/messages", nil), nil)
}
