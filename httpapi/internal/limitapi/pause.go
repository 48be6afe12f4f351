package limitapi

import (
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
)

func (h *Handler) limitPauseRoutes() []rest.Route {
	okResponses := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The updated limit.", JSONBodyType: reflect.TypeFor[api.Limit]()}}
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/limits/{key}/pause", OperationID: "pauseLimit", Tag: "limits", Permission: access.Operate,
			Summary: "Pause jobs with a key",
			Description: "Stops dispatching jobs that use this concurrency, rate or fairness key, until you resume it or the pause expires. " +
				"Running jobs continue. A pattern such as tenant:* pauses every key with that prefix. The key does not need a declared limit. " +
				"If the key is already paused, the request replaces the reason and expiry.",
			Params:          []rest.Param{limitIfMatchParam(), rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[api.PauseRequest](), BodyOptional: true,
			SuccessResponses: okResponses, ErrorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			CurlExample: `$ORRERY/v1/limits/tenant:acme/pause --json '{"reason":"their API is down","for":"2h"}'`,
			Handle:      h.Backend.PauseHandler(true, h.setLimitPaused),
		},
		{
			Method: http.MethodPost, Path: "/v1/limits/{key}/resume", OperationID: "resumeLimit", Tag: "limits", Permission: access.Operate,
			Summary:          "Resume jobs with a key",
			Description:      "Jobs remain blocked if their key also matches a paused pattern.",
			Params:           []rest.Param{limitIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: okResponses, ErrorStatuses: []int{http.StatusPreconditionFailed},
			CurlExample: `-X POST $ORRERY/v1/limits/tenant:acme/resume`,
			Handle:      h.Backend.PauseHandler(false, h.setLimitPaused),
		},
	}
}

func (h *Handler) setLimitPaused(response *rest.Response, r *http.Request, p backend.PauseRequest) (err error) {
	c := &command.PauseLimit{Paused: p.Paused, Reason: p.Reason, Until: p.Until}
	if c.Key, err = pathLimitKey(r); err != nil {
		return err
	}
	if c.ExpectedRev, err = parseLimitIfMatch(r); err != nil {
		return err
	}
	if _, err := h.Backend.ProposeCommand(response, r, c); err != nil {
		return preconditionError(err, c.ExpectedRev)
	}
	view, err := h.limitView(r.Context(), response, c.Key)
	if err != nil {
		return err
	}
	response.SetETagRevision(view.Rev)
	return response.WriteJSON(http.StatusOK, view)
}
