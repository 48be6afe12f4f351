package httpapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

func (a *API) limitPauseRoutes() []route {
	one := []responseSpec{{status: http.StatusOK, doc: "The limit as it is now.", body: typeOf[api.Limit]()}}
	return []route{
		{
			method: http.MethodPost, path: "/v1/limits/{key}/pause", operationID: "pauseLimit", tag: "limits", permission: access.Operate,
			summary: "Pause what names a key",
			doc: "No job that names the key, for a limit or as its fairness key, is given to an agent until it is resumed, or until the time that is given; what runs goes on. " +
				"A pattern such as tenant:* pauses all keys that begin so. Nothing need be declared for the key. Of one that is paused already, reason and end are changed.",
			params: []param{limitIfMatchParam(), requestIDParam()},
			body:   typeOf[api.PauseRequest](), bodyOptional: true,
			responses: one, errorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			curl:   `$ORRERY/v1/limits/tenant:acme/pause --json '{"reason":"their API is down","for":"2h"}'`,
			handle: a.pauseLimit,
		},
		{
			method: http.MethodPost, path: "/v1/limits/{key}/resume", operationID: "resumeLimit", tag: "limits", permission: access.Operate,
			summary:   "Resume what names a key",
			doc:       "A pattern that is paused as well, and fits the key, goes on holding it up.",
			params:    []param{limitIfMatchParam(), requestIDParam()},
			responses: one, errorStatuses: []int{http.StatusPreconditionFailed},
			curl:   `-X POST $ORRERY/v1/limits/tenant:acme/resume`,
			handle: a.resumeLimit,
		},
	}
}

func (a *API) pauseLimit(w *response, r *http.Request, _ *query) error {
	p, err := a.readPause(w, r)
	if err != nil {
		return err
	}
	return a.setLimitPaused(w, r, &command.PauseLimit{Paused: true, Reason: p.reason, Until: p.until})
}

func (a *API) resumeLimit(w *response, r *http.Request, _ *query) error {
	if err := a.decodeBody(w, r, maxSmallBody, true, nil, func(*decoder, fieldPath, string, []byte) {}); err != nil {
		return err
	}
	return a.setLimitPaused(w, r, new(command.PauseLimit))
}

func (a *API) setLimitPaused(w *response, r *http.Request, c *command.PauseLimit) (err error) {
	if c.Key, err = pathLimitKey(r); err != nil {
		return err
	}
	if c.Rev, err = limitIfMatch(r); err != nil {
		return err
	}
	if _, err := a.proposeLimit(r, w, c, c.Rev); err != nil {
		return err
	}
	view, err := a.limitView(r.Context(), w, c.Key)
	if err != nil {
		return err
	}
	w.setRevision(view.Rev)
	return a.writeJSON(w, http.StatusOK, view)
}
