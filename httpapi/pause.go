package httpapi

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// pauseRequest is a decoded one.
type pauseRequest struct {
	reason string
	until  job.Time // zero is never
}

// readPause reads a body of that kind, which may be missing.
func (a *API) readPause(w *response, r *http.Request) (x pauseRequest, err error) {
	now, late := job.TimeOf(time.Now()), false
	err = a.decodeBody(w, r, maxSmallBody, true, []string{"reason", "until", "for"}, func(d *decoder, p fieldPath, name string, value []byte) {
		before := x.until
		switch name {
		case "reason":
			x.reason = d.reason(p, value)
			return
		case "until":
			x.until = d.timestamp(p, value)
			late = x.until != 0 && x.until <= now
		case "for":
			x.until = now.Add(d.duration(p, value, false))
		}
		if before != 0 {
			d.fail("invalid_value", p, "can't stand beside the other: give until or for, not both")
		}
	})
	if err == nil && late && !a.alreadyRecorded(w, r, 0, "") {
		err = errInvalidFields("invalid_value", []job.FieldError{{Pointer: "/until", Detail: "is in the past"}})
	}
	return x, err
}

func (a *API) jobPauseRoutes() []route {
	refusals := []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed}
	one := []responseSpec{{status: http.StatusOK, doc: "The job as it is now.", body: typeOf[job.Job]()}}
	return []route{
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/pause", operationID: "pauseJob", tag: "jobs", permission: access.Submit,
			summary: "Keep a waiting job from being started",
			doc: "It is scheduled then, with paused, until it is resumed or until the time that is given, and gets its place in the queue back. " +
				"Its deadline for the first start goes on. A running job is refused: cancel it, or pause its queue or its type.",
			params: []param{jobIfMatchParam(), requestIDParam()},
			body:   typeOf[api.PauseRequest](), bodyOptional: true,
			responses: one, errorStatuses: refusals,
			curl:   `$ORRERY/v1/jobs/42/pause --json '{"reason":"the customer asked","for":"2h"}'`,
			handle: a.pauseJob,
		},
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/resume", operationID: "resumeJob", tag: "jobs", permission: access.Submit,
			summary:   "End the pause of a job",
			params:    []param{jobIfMatchParam(), requestIDParam()},
			responses: one, errorStatuses: refusals,
			curl:   `-X POST $ORRERY/v1/jobs/42/resume`,
			handle: a.jobAction(func(id job.ID, rev uint64) command.Command { return &command.PauseJob{Job: id, Rev: rev} }),
		},
	}
}

func (a *API) pauseJob(w *response, r *http.Request, _ *query) error {
	p, err := a.readPause(w, r)
	if err != nil {
		return err
	}
	return a.proposeJobAction(w, r, func(id job.ID, rev uint64) command.Command {
		return &command.PauseJob{Job: id, Paused: true, Reason: p.reason, Until: p.until, Rev: rev}
	})
}

func pauseDocs() map[string]string {
	return map[string]string{
		"at":     "Since when.",
		"by":     "The name of the token with which it was paused; absent when there was none.",
		"reason": "Why.",
		"until":  "When it ends by itself; absent when it doesn't.",
	}
}
