package client

import (
	"context"
	"encoding/json"
	"iter"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
)

// SendMessage sends a message to an agent: []byte as raw bytes, anything else by encoding/json, of at most
// 1 MiB. Nobody answers. Without an error it is on its way over the agent's connection.
func (c *Client) SendMessage(ctx context.Context, agent, topic string, message any) error {
	r := request{method: http.MethodPost, path: "/v1/agents/" + url.PathEscape(agent) + "/messages", query: url.Values{}, header: http.Header{}, body: message}
	if topic != "" {
		r.query.Set("topic", topic)
	}
	if raw, ok := message.([]byte); ok {
		r.header.Set("Content-Type", "application/octet-stream")
		r.body = encodedBody(raw)
	}
	return c.doAndDecode(ctx, r, nil)
}

// Messages yields what an agent sends from now on, on whichever node it is, until ctx ends. An
// interrupted connection is made again; what the agent sends meanwhile is missing.
func (c *Client) Messages(ctx context.Context, agent string) iter.Seq2[api.AgentMessage, error] {
	return func(yield func(api.AgentMessage, error) bool) {
		r := request{method: http.MethodGet, path: "/v1/agents/" + url.PathEscape(agent) + "/messages", streamsResponse: true}
		err := c.followSSE(ctx, r, func(ev sseEvent) (more bool, err error) {
			var m api.AgentMessage
			if err := json.Unmarshal(ev.Data, &m); err != nil {
				return false, unreadableStreamError(err)
			}
			return yield(m, nil), nil
		})
		if err != nil && err != errConsumerDone { //nolint:errorlint // it is never wrapped
			yield(api.AgentMessage{}, err)
		}
	}
}
