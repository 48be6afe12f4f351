package eventapi

import (
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/jsonscan"
)

// maxEmitBodyBytes is the maximum body size of a request that emits an event. It is twice the limit
// on the event's data, which leaves room for the other fields. It also means that data slightly
// over the limit gets a specific error about the data field, instead of a general error about the
// body.
const maxEmitBodyBytes = 2 * job.MaxEventDataBytes

func (h *Handler) emitRoute() rest.Route {
	return rest.Route{
		Method: http.MethodPost, Path: "/v1/events", OperationID: "emitEvent", Tag: "events", Permission: access.Submit, Namespaced: true,
		Summary:          "Emit a custom event",
		Description:      "Adds an event to the feed. Workflow triggers and wait steps in the same namespace can react to it. To retry the request without emitting the event twice, send a request ID.",
		Params:           []rest.Param{rest.RequestIDParam()},
		RequestBodyType:  reflect.TypeFor[api.EventRequest](),
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusAccepted, Doc: "The event was stored.", JSONBodyType: reflect.TypeFor[api.EmittedEvent]()}},
		ErrorStatuses:    []int{http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests},
		CurlExample:      `$ORRERY/v1/events --json '{"type":"order.paid","subject":"17","data":{"total":42}}'`,
		Handle:           h.emitEvent,
	}
}

func (h *Handler) emitEvent(response *rest.Response, r *http.Request, _ *rest.Query) error {
	if _, err := rest.CheckContentType(r, rest.MediaJSON); err != nil {
		return err
	}
	b, err := response.ReadBody(r, maxEmitBodyBytes)
	if err != nil {
		return err
	}
	defer rest.PutBuffer(b)
	if e := rest.CheckJSON("the body", b.Bytes()); e != nil {
		return e
	}
	c := new(command.EmitEvent)
	var d rest.Decoder
	d.Object(rest.FieldPath{}, jsonscan.Trim(b.Bytes()), rest.Fields{
		rest.StringField("type", &c.Event.Type), rest.StringField("subject", &c.Event.Subject), rest.RawJSONField("data", &c.Event.Data),
	})
	if err := d.Err(); err != nil {
		return err
	}
	if errs := c.Event.Validate(); len(errs) > 0 {
		return rest.InvalidFields("invalid_value", errs)
	}
	res, err := h.Backend.ProposeCommand(response, r, c)
	if err != nil {
		return err
	}
	return response.WriteJSON(http.StatusAccepted, &api.EmittedEvent{ID: job.EventID{Index: res.Index, N: res.EventPosition}})
}
