package callapi

import (
	"context"
	"net/http"
	"reflect"
	"sync"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/wire"
)

func (h *Handler) messageRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "POST /v1/agents/{id}/messages",
			OperationID: "sendMessage",
			Permission:  access.Operate,
			Summary:     "Send a message to an agent",
			Description: "Sends a one-way message, as JSON or raw bytes of up to 1 MiB. Messages are not stored, and the agent does not reply. " +
				"A 202 response means that the message was queued on the agent's connection. " +
				"The request fails if the agent is not connected or does not accept messages.",
			Params:            []rest.Param{{Name: "topic", Doc: "A name that identifies the kind of message."}},
			RequestBodyType:   reflect.TypeFor[job.JSON](),
			NoRequestID:       true,
			RequestMediaTypes: []string{rest.MediaJSON, rest.MediaBinary},
			SuccessResponses:  []rest.ResponseSpec{{Status: http.StatusAccepted, Doc: "The message was queued on the agent's connection."}},
			CurlExample:       `"$ORRERY/v1/agents/laptop/messages?topic=reload" --json '{"config":7}'`,
			Handler:           rest.Raw(h.sendMessage),
		},
		{
			Pattern:     "GET /v1/agents/{id}/messages",
			OperationID: "listenToAgent",
			Permission:  access.View,
			Summary:     "Stream an agent's messages",
			Description: "Streams the messages that the agent sends from now on. The stream continues if the agent reconnects to another node. " +
				"Messages are lost if no client is listening or if the agent is moving between nodes.",
			SuccessResponses: []rest.ResponseSpec{{
				Status: http.StatusOK,
				Doc:    "A stream of the agent's messages.",
				DocsByMediaType: map[string]string{
					rest.MediaNDJSON: "One AgentMessage per line.",
					rest.MediaSSE:    "Server-sent events of the type message.",
					rest.MediaText:   "One message per line.",
				},
			}},
			CurlExample: `-N "$ORRERY/v1/agents/laptop/messages"`,
			Handler:     rest.Raw(h.streamAgentMessages),
		},
	}
}

func (h *Handler) sendMessage(x *rest.Exchange) error {
	message := &wire.AgentMessage{}
	if topic, ok := x.Query.String("topic"); ok {
		if detail := job.ValidateName(topic); detail != "" {
			x.Query.AddErrorf("invalid_value", "topic", "%s", detail)
		}
		message.Topic = topic
	}
	if err := x.Query.Err(); err != nil {
		return err
	}

	var err error
	message.Data, message.Bytes, err = readPayload(x)
	if err != nil {
		return err
	}
	agent, err := h.Machine.Agent(x.Key())
	if err != nil {
		return err
	}

	entry := x.NewAuditEntry()
	if message.Topic != "" {
		entry.Detail = "topic " + message.Topic
	}
	const mayOmitRepeats = true
	h.RecordRemoteCommand(x.Context(), entry, mayOmitRepeats)

	ctx, cancel := context.WithTimeout(x.Context(), backend.ProposeTimeout)
	defer cancel()
	if err := h.Hub.SendUserMessage(ctx, agent, message); err != nil {
		return err
	}
	x.WriteHeader(http.StatusAccepted)
	return nil
}

func (h *Handler) streamAgentMessages(x *rest.Exchange) error {
	format, err := x.Negotiate(rest.MediaNDJSON, rest.MediaSSE, rest.MediaText)
	if err != nil {
		return err
	}
	if _, err := h.Machine.Agent(x.Key()); err != nil {
		return err
	}

	messages := make(chan api.AgentMessage)
	listening, stop := context.WithCancel(x.Context())
	var listener sync.WaitGroup
	defer listener.Wait()
	defer stop()
	listener.Go(func() { h.forwardAgentMessages(listening, x.Key(), messages) })

	return h.Follow(x, format, func(ctx context.Context, s *rest.Stream) (err error) {
		for err == nil {
			select {
			case <-ctx.Done():
				return nil
			case m := <-messages:
				err = s.Send("message", &m)
			case <-s.KeepAliveDue:
				err = s.SendKeepAlive("")
			}
		}
		return err
	})
}

// agentMovePollInterval is how often a listener checks whether the agent has moved to another node.
const agentMovePollInterval = 500 * time.Millisecond

// forwardAgentMessages receives the messages that an agent sends and forwards them to the messages
// channel, until ctx is done. It resubscribes when the agent moves to another node or the
// subscription ends.
func (h *Handler) forwardAgentMessages(ctx context.Context, key model.Key, messages chan<- api.AgentMessage) {
	forward := func(batch []*wire.AgentMessage, dropped int) error {
		for _, m := range batch {
			select {
			case messages <- api.AgentMessage{Topic: m.Topic, Data: m.Data, DataBytes: m.Bytes, Missing: dropped}:
				dropped = 0 // only the first message of the batch reports the loss
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		return nil
	}

	ticker := time.NewTicker(agentMovePollInterval)
	defer ticker.Stop()
	for ctx.Err() == nil {
		node := ""
		if agent, err := h.Machine.Agent(key); err == nil {
			node = agent.Node
		}

		listenCtx, stopListening := context.WithCancel(ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_ = h.Hub.ListenForUserMessages(listenCtx, node, key, forward)
		}()

		h.waitUntilResubscribeDue(ctx, key, node, ticker.C, ended)
		stopListening()
		<-ended
	}
}

// waitUntilResubscribeDue returns when the agent has left node, ended is closed or ctx is done. It checks
// the first two only at each tick, so that a subscription that keeps failing is not retried in a tight loop.
func (h *Handler) waitUntilResubscribeDue(
	ctx context.Context, key model.Key, node string, ticks <-chan time.Time, ended <-chan struct{},
) {
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
			return
		case <-ticks:
		}

		if agent, err := h.Machine.Agent(key); err == nil && agent.Node != node {
			return
		}
		select {
		case <-ended:
			return
		default:
		}
	}
}
