package httpapi

import (
	"bytes"
	"context"
	"net/http"
	"reflect"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
	"github.com/orrery-io/orrery/internal/wire"
)

func (h *callHandler) messageRoutes() []route {
	return []route{
		{
			method: http.MethodPost, path: "/v1/agents/{id}/messages", operationID: "sendMessage", tag: "calls", permission: access.Submit,
			summary: "Send a message to an agent",
			doc:     "The body is JSON or raw bytes, at most 1 MiB. Nobody answers, and nothing is kept: 202 means that the message is on its way over the agent's connection. An agent that is not there, or takes no messages, is an error.",
			params:  []param{{name: "topic", kind: "string", doc: "What it is about."}},
			body:    reflect.TypeFor[job.JSON](), bodyTypes: []string{mediaJSON, mediaBinary},
			responses:     []responseSpec{{status: http.StatusAccepted, doc: "It is on its way."}},
			errorStatuses: []int{http.StatusNotFound, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests},
			curl:          `"$ORRERY/v1/agents/laptop/messages?topic=reload" --json '{"config":7}'`,
			handle:        h.sendMessage,
		},
		{
			method: http.MethodGet, path: "/v1/agents/{id}/messages", operationID: "listenToAgent", tag: "calls", permission: access.View,
			summary: "Listen to the messages of an agent",
			doc:     "From now on, on whichever node the agent is and will be. What it sends while nobody listens is gone, and so is what it sends while it changes nodes.",
			responses: []responseSpec{{status: http.StatusOK, doc: "What it sends.", media: map[string]string{
				mediaNDJSON: "An AgentMessage on each line.",
				mediaSSE:    "Events: message.",
				mediaText:   "A line each.",
			}}},
			errorStatuses: []int{http.StatusNotFound},
			curl:          `-N "$ORRERY/v1/agents/laptop/messages"`,
			handle:        h.listenToAgent,
		},
	}
}

func (h *callHandler) sendMessage(w *response, r *http.Request, q *query) error {
	id, err := pathName(r, "id", "an agent")
	if err != nil {
		return err
	}
	p := &wire.Post{}
	if topic, ok := q.string("topic"); ok {
		if detail := job.ValidateName(topic); detail != "" {
			q.fail("invalid_value", "topic", "%s", detail)
		}
		p.Topic = topic
	}
	if err := q.err(); err != nil {
		return err
	}
	media, err := checkContentType(r, mediaJSON, mediaBinary)
	if err != nil {
		return err
	}
	b, err := w.readBody(r, job.MaxPayload)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	if body := bytes.Clone(b.Bytes()); media == mediaBinary {
		p.Bytes = body
	} else {
		if f := checkJSON("the body", body); f != nil {
			return f
		}
		p.Data = jsonscan.Trim(body)
	}
	agent, err := h.machine.Agent(w.namespacedKey(id))
	if err != nil {
		return wrapAgentNotFound(id, err)
	}
	ctx, cancel := context.WithTimeout(r.Context(), proposeTimeout)
	defer cancel()
	if err := h.hub.Post(ctx, agent, p); err != nil {
		return err
	}
	w.WriteHeader(http.StatusAccepted)
	return nil
}

func (h *callHandler) listenToAgent(w *response, r *http.Request, q *query) error {
	id, err := pathName(r, "id", "an agent")
	if err != nil {
		return err
	}
	format, err := negotiate(r, mediaNDJSON, mediaSSE, mediaText)
	if err == nil {
		err = q.err()
	}
	if err != nil {
		return err
	}
	key := w.namespacedKey(id)
	if _, err := h.machine.Agent(key); err != nil {
		return wrapAgentNotFound(id, err)
	}
	ctx, stop, err := w.openStream(r, followMemory)
	if err != nil {
		return err
	}
	defer stop()
	messages := make(chan api.AgentMessage)
	done := make(chan struct{})
	go func() {
		defer close(done)
		h.forwardAgentMessages(ctx, key, messages)
	}()
	defer func() {
		stop()
		<-done
	}()
	s := newStream(w, r, format)
	if s == nil {
		return nil
	}
	s.sendRetryHint()
	alive := newKeepAliveTicker()
	defer alive.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case m := <-messages:
			err = s.event("", "message", &m)
			if err == nil {
				err = s.flush()
			}
		case <-alive.C:
			err = s.keepAlive("")
		}
		if err != nil {
			return nil //nolint:nilerr // the client has gone
		}
	}
}

// agentMovePollInterval is how often a listener checks whether the agent has moved to another node.
const agentMovePollInterval = 500 * time.Millisecond

// forwardAgentMessages puts what an agent sends into messages, and follows it from node to node, until ctx ends.
func (h *callHandler) forwardAgentMessages(ctx context.Context, key job.Key, messages chan<- api.AgentMessage) {
	look := time.NewTicker(agentMovePollInterval)
	defer look.Stop()
	for ctx.Err() == nil {
		node := ""
		if agent, err := h.machine.Agent(key); err == nil {
			node = agent.Node
		}
		there, leave := context.WithCancel(ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			_ = h.hub.Listen(there, node, key, func(posts []*wire.Post, dropped int) error {
				for _, p := range posts {
					select {
					case messages <- api.AgentMessage{Topic: p.Topic, Data: p.Data, DataBytes: p.Bytes, Missing: dropped}:
						dropped = 0
					case <-ctx.Done():
						return ctx.Err()
					}
				}
				return nil
			})
		}()
		for moved := false; !moved && ctx.Err() == nil; {
			select {
			case <-ctx.Done():
			case <-look.C:
				agent, err := h.machine.Agent(key)
				moved = err == nil && agent.Node != node
				select {
				case <-ended:
					moved = true
				default:
				}
			}
		}
		leave()
		<-ended
	}
}
