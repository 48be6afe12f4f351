package eventapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
)

// maxEmitBodyBytes is the maximum body size of a request that emits an event. It is twice the limit
// on the event's data, which leaves room for the other fields. It also means that data slightly
// over the limit gets a specific error about the data field, instead of a general error about the
// body.
const maxEmitBodyBytes = 2 * job.MaxEventDataBytes

func (h *Handler) emitRoute() rest.Route {
	return rest.Route{
		Pattern:      "POST /v1/events",
		OperationID:  "emitEvent",
		Permission:   access.Submit,
		Namespaced:   true,
		Summary:      "Emit a custom event",
		Description:  "Adds an event to the feed. Workflow triggers and wait steps in the same namespace can react to it. To retry the request without emitting the event twice, send a request ID.",
		MaxBodyBytes: maxEmitBodyBytes,
		ValueLimit:   rest.ValueLimit{Noun: "an event's data", Bytes: job.MaxEventDataBytes},
		Status:       http.StatusAccepted,
		Returns:      "The event was stored.",
		CurlExample:  `$ORRERY/v1/events --json '{"type":"order.paid","subject":"17","data":{"total":42}}'`,
		Handler:      rest.InOut(h.emitEvent),
	}
}

func (h *Handler) emitEvent(x *rest.Exchange, body rest.Body[api.EventRequest]) (*api.EmittedEvent, error) {
	cmd := new(command.EmitEvent)
	err := body.Decode(rest.Fields{
		rest.StringField("type", &cmd.Event.Type),
		rest.StringField("subject", &cmd.Event.Subject),
		rest.RawJSONField("data", &cmd.Event.Data),
	})
	if err != nil {
		return nil, err
	}
	if errs := cmd.Event.Validate(); len(errs) > 0 {
		return nil, rest.InvalidFields("invalid_value", errs)
	}

	res, err := h.Propose(x, cmd)
	if err != nil {
		return nil, err
	}
	return &api.EmittedEvent{ID: job.EventID{Index: res.Index, N: res.EventPosition}}, nil
}
