package jobapi

import (
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// jobIfMatchParam is the header by which only a certain revision is acted on.
func jobIfMatchParam() rest.Param {
	return rest.Param{Name: "If-Match", In: "header", Kind: "string", Doc: "Only when the job has this revision, as in the ETag of an answer; * means any. The ETag of a 412 tells the revision that it has.", Example: `"7"`}
}

// parseJobIfMatch reads If-Match; zero means any revision.
func parseJobIfMatch(r *http.Request) (uint64, error) {
	if len(r.Header.Values("If-None-Match")) > 0 {
		return 0, rest.InvalidHeader("If-None-Match", "makes no sense here")
	}
	precondition, err := rest.ReadPrecondition(r)
	return precondition.ExpectedRev, err
}

// jobActionHandler answers requests that do one thing to one job and have no body.
func (h *Handler) jobActionHandler(newCommand func(id job.ID, rev uint64) command.Command) rest.HandlerFunc {
	return func(response *rest.Response, r *http.Request, _ *rest.Query) error {
		if err := response.RequireEmptyBody(r); err != nil {
			return err
		}
		return h.proposeJobAction(response, r, newCommand)
	}
}

func (h *Handler) cancelJob(response *rest.Response, r *http.Request, _ *rest.Query) error {
	reason, err := response.ReadReasonBody(r)
	if err != nil {
		return err
	}
	return h.proposeJobAction(response, r, func(id job.ID, rev uint64) command.Command {
		return &command.Cancel{Job: id, Reason: reason, ExpectedRev: rev}
	})
}

func (h *Handler) proposeJobAction(response *rest.Response, r *http.Request, newCommand func(id job.ID, rev uint64) command.Command) error {
	id, err := rest.PathJobID(r)
	if err != nil {
		return err
	}
	rev, err := parseJobIfMatch(r)
	if err != nil {
		return err
	}
	res, err := h.Backend.ProposeCommand(response, r, newCommand(id, rev))
	switch {
	case rest.IsRevisionConflict(err):
		return h.jobRevisionConflictError(r, id, rev, res.Index)
	case err != nil:
		return backend.WrapJobNotFound(id, err)
	}
	j, err := h.Machine.Job(r.Context(), id)
	if err != nil {
		return backend.WrapJobNotFound(id, err)
	}
	response.SetETagRevision(j.Rev)
	return h.Backend.WriteJob(r.Context(), response, http.StatusOK, j)
}

// jobRevisionConflictError is the refusal of an action on a revision that the job did not have at an index.
func (h *Handler) jobRevisionConflictError(r *http.Request, id job.ID, rev, index uint64) error {
	if err := h.Machine.WaitApplied(r.Context(), index); err != nil {
		return err
	}
	j, err := h.Machine.Job(r.Context(), id)
	if err != nil {
		return backend.WrapJobNotFound(id, err)
	}
	e := job.Errorf(job.Conflict, "precondition_failed", "job %d was changed meanwhile: its revision is %d, not %d", id, j.Rev, rev).
		WithHint("read it again, and decide by what it is now")
	return &rest.HTTPError{Cause: e, StatusOverride: http.StatusPreconditionFailed, CurrentRevision: j.Rev}
}

func (h *Handler) jobPauseRoutes() []rest.Route {
	errorStatuses := []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed}
	one := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The job as it is now.", JSONBodyType: reflect.TypeFor[job.Job]()}}
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/jobs/{id}/pause", OperationID: "pauseJob", Tag: "jobs", Permission: access.Submit,
			Summary: "Keep a waiting job from being started",
			Description: "It is scheduled then, with paused, until it is resumed or until the time that is given, and gets its place in the queue back. " +
				"Its deadline for the first start goes on. A running job is refused: cancel it, or pause its queue or its type.",
			Params:          []rest.Param{jobIfMatchParam(), rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[api.PauseRequest](), BodyOptional: true,
			SuccessResponses: one, ErrorStatuses: errorStatuses,
			CurlExample: `$ORRERY/v1/jobs/42/pause --json '{"reason":"the customer asked","for":"2h"}'`,
			Handle:      h.Backend.PauseHandler(true, h.setJobPaused),
		},
		{
			Method: http.MethodPost, Path: "/v1/jobs/{id}/resume", OperationID: "resumeJob", Tag: "jobs", Permission: access.Submit,
			Summary:          "End the pause of a job",
			Params:           []rest.Param{jobIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: one, ErrorStatuses: errorStatuses,
			CurlExample: `-X POST $ORRERY/v1/jobs/42/resume`,
			Handle:      h.Backend.PauseHandler(false, h.setJobPaused),
		},
	}
}

func (h *Handler) setJobPaused(response *rest.Response, r *http.Request, p backend.PauseRequest) error {
	return h.proposeJobAction(response, r, func(id job.ID, rev uint64) command.Command {
		return &command.PauseJob{Job: id, Paused: p.Paused, Reason: p.Reason, Until: p.Until, ExpectedRev: rev}
	})
}

func (h *Handler) signalRoutes() []rest.Route {
	return []rest.Route{{
		Method: http.MethodPost, Path: "/v1/jobs/{id}/signals/{name}", OperationID: "signalJob", Tag: "jobs", Permission: access.Submit,
		Summary:         "Send a signal to a job",
		Description:     "The first step of the job that waits for a signal of this name gets the body, also when it begins to wait later.",
		Params:          []rest.Param{jobIfMatchParam(), rest.RequestIDParam()},
		RequestBodyType: reflect.TypeFor[rest.SignalPayloadSchema](), BodyOptional: true,
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The job as it is now.", JSONBodyType: reflect.TypeFor[job.Job]()}},
		ErrorStatuses:    []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed, http.StatusUnsupportedMediaType},
		CurlExample:      `-X POST $ORRERY/v1/jobs/42/signals/approved --json '{"by":"ann"}'`,
		Handle:           h.signalJob,
	}}
}

func (h *Handler) signalJob(response *rest.Response, r *http.Request, _ *rest.Query) error {
	name, err := rest.PathName(r, "name", "a signal")
	if err != nil {
		return err
	}
	payload, err := response.ReadSignalPayload(r)
	if err != nil {
		return err
	}
	return h.proposeJobAction(response, r, func(id job.ID, rev uint64) command.Command {
		return &command.SignalJob{Job: id, Name: name, Payload: payload, ExpectedRev: rev}
	})
}
