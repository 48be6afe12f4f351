package httpapi

import (
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

func (h *limitHandler) limitPauseRoutes() []route {
	one := []responseSpec{{status: http.StatusOK, doc: "The limit as it is now.", body: reflect.TypeFor[api.Limit]()}}
	return []route{
		{
			method: http.MethodPost, path: "/v1/limits/{key}/pause", operationID: "pauseLimit", tag: "limits", permission: access.Operate,
			summary: "Pause what names a key",
			doc: "No job that names the key, for a limit or as its fairness key, is given to an agent until it is resumed, or until the time that is given; what runs goes on. " +
				"A pattern such as tenant:* pauses all keys that begin so. Nothing need be declared for the key. Of one that is paused already, reason and end are changed.",
			params: []param{limitIfMatchParam(), requestIDParam()},
			body:   reflect.TypeFor[api.PauseRequest](), bodyOptional: true,
			responses: one, errorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			curl:   `$ORRERY/v1/limits/tenant:acme/pause --json '{"reason":"their API is down","for":"2h"}'`,
			handle: h.pauseLimit,
		},
		{
			method: http.MethodPost, path: "/v1/limits/{key}/resume", operationID: "resumeLimit", tag: "limits", permission: access.Operate,
			summary:   "Resume what names a key",
			doc:       "A pattern that is paused as well, and fits the key, goes on holding it up.",
			params:    []param{limitIfMatchParam(), requestIDParam()},
			responses: one, errorStatuses: []int{http.StatusPreconditionFailed},
			curl:   `-X POST $ORRERY/v1/limits/tenant:acme/resume`,
			handle: h.resumeLimit,
		},
	}
}

func (h *limitHandler) pauseLimit(w *response, r *http.Request, _ *query) error {
	p, err := h.backend.readPause(w, r)
	if err != nil {
		return err
	}
	return h.setLimitPaused(w, r, &command.PauseLimit{Paused: true, Reason: p.reason, Until: p.until})
}

func (h *limitHandler) resumeLimit(w *response, r *http.Request, _ *query) error {
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	return h.setLimitPaused(w, r, new(command.PauseLimit))
}

func (h *limitHandler) setLimitPaused(w *response, r *http.Request, c *command.PauseLimit) (err error) {
	if c.Key, err = pathLimitKey(r); err != nil {
		return err
	}
	if c.Rev, err = limitIfMatch(r); err != nil {
		return err
	}
	if _, err := h.proposeLimit(r, w, c, c.Rev); err != nil {
		return err
	}
	view, err := h.limitView(r.Context(), w, c.Key)
	if err != nil {
		return err
	}
	w.setRevision(view.Rev)
	return w.writeJSON(http.StatusOK, view)
}
