package limitapi

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) limitPauseRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "POST /v1/limits/{key}/pause",
			OperationID: "pauseLimit",
			Permission:  access.Operate,
			Summary:     "Pause jobs with a key",
			Description: "Stops dispatching jobs that use this concurrency, rate or fairness key, until you resume it or the pause expires. " +
				"Running jobs continue. A pattern such as tenant:* pauses every key with that prefix. The key does not need a declared limit. " +
				backend.RepeatedPauseDoc,
			Revision:     h.revision,
			BodyOptional: true,
			Returns:      "The updated limit.",
			CurlExample:  `$ORRERY/v1/limits/tenant:acme/pause --json '{"reason":"their API is down","for":"2h"}'`,
			Handler:      backend.Pause(h.Backend, h.setLimitPaused),
		},
		{
			Pattern:     "POST /v1/limits/{key}/resume",
			OperationID: "resumeLimit",
			Permission:  access.Operate,
			Summary:     "Resume jobs with a key",
			Description: "Jobs remain blocked if their key also matches a paused pattern.",
			Revision:    h.revision,
			Returns:     "The updated limit.",
			CurlExample: `-X POST $ORRERY/v1/limits/tenant:acme/resume`,
			Handler:     backend.Resume(h.setLimitPaused),
		},
	}
}

func (h *Handler) setLimitPaused(x *rest.Exchange, req backend.PauseRequest) (*api.Limit, error) {
	// A second way to pause a queue would be missing from the queue's state, backlog and alerts.
	if _, ok := model.QueueOfLimitKey(x.Name); ok {
		return nil, rest.InvalidFields("invalid_value", []job.FieldError{{
			Pointer: "/key",
			Detail:  "is the limit of a queue, which has no pause of its own; pause or resume the queue instead",
		}})
	}

	cmd := &command.PauseLimit{
		Key:         x.Name,
		ExpectedRev: x.Precondition.ExpectedRev,
		Paused:      req.Paused,
		Reason:      req.Reason,
		Until:       req.Until,
	}
	return backend.Change(h.Backend, x, cmd, h.limitView)
}
