package jobapi

import (
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
)

// jobIfMatchParam documents the If-Match header of job routes.
func jobIfMatchParam() rest.Param {
	return rest.Param{Name: "If-Match", In: "header", Kind: "string", Doc: "Apply the request only if the job has this revision, taken from the ETag of an earlier response. * matches any revision. " +
		"Otherwise the response is 412, and its ETag has the current revision.", Example: `"7"`}
}

// parseJobIfMatch returns the revision in the If-Match header, or zero if any revision is
// acceptable.
func parseJobIfMatch(r *http.Request) (uint64, error) {
	if len(r.Header.Values("If-None-Match")) > 0 {
		return 0, rest.InvalidHeader("If-None-Match", "is not supported on this route")
	}
	precondition, err := rest.ReadPrecondition(r)
	return precondition.ExpectedRev, err
}

// jobActionHandler returns a handler for a job action that has no request body.
func (h *Handler) jobActionHandler(newCommand func(id job.ID, rev uint64) command.Command) rest.HandlerFunc {
	return func(response *rest.Response, r *http.Request, _ *rest.Query) error {
		if err := response.RequireEmptyBody(r); err != nil {
			return err
		}
		return h.proposeJobAction(response, r, nil, newCommand)
	}
}

func (h *Handler) cancelJob(response *rest.Response, r *http.Request, _ *rest.Query) error {
	reason, err := response.ReadReasonBody(r)
	if err != nil {
		return err
	}
	return h.proposeJobAction(response, r, nil, func(id job.ID, rev uint64) command.Command {
		return &command.Cancel{Job: id, Reason: reason, ExpectedRev: rev}
	})
}

// proposeJobAction proposes a command for the job in the URL path, and responds with the job. See
// backend.Backend.ProposeChecked for the meaning of rejection.
func (h *Handler) proposeJobAction(response *rest.Response, r *http.Request, rejection error, newCommand func(id job.ID, rev uint64) command.Command) error {
	id, err := rest.PathJobID(r)
	if err != nil {
		return err
	}
	rev, err := parseJobIfMatch(r)
	if err != nil {
		return err
	}
	res, err := h.Backend.ProposeChecked(response, r, 0, newCommand(id, rev), rejection)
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

// jobRevisionConflictError returns the 412 error for an action that was rejected because the job
// did not have the expected revision, rev. The error includes the job's current revision. To read
// an up-to-date revision, the method first waits until this node has applied the rejected command
// at the given log index.
func (h *Handler) jobRevisionConflictError(r *http.Request, id job.ID, rev, index uint64) error {
	if err := h.Machine.WaitApplied(r.Context(), index); err != nil {
		return err
	}
	j, err := h.Machine.Job(r.Context(), id)
	if err != nil {
		return backend.WrapJobNotFound(id, err)
	}
	e := job.Errorf(job.Conflict, "precondition_failed", "job %d has been modified: its revision is %d, not %d", id, j.Rev, rev).
		WithHint("fetch the job again, and retry with its current revision if the action still applies")
	return &rest.HTTPError{Cause: e, StatusOverride: http.StatusPreconditionFailed, CurrentRevision: j.Rev}
}

func (h *Handler) jobPauseRoutes() []rest.Route {
	errorStatuses := []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed}
	one := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The updated job.", JSONBodyType: reflect.TypeFor[job.Job]()}}
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/jobs/{id}/pause", OperationID: "pauseJob", Tag: "jobs", Permission: access.Submit,
			Summary: "Pause a job",
			Description: "Prevents a waiting job from starting until you resume it or the pause expires. While paused, the job is in the scheduled state " +
				"and has the paused field. It then returns to its original place in the queue. Pausing does not extend expires_at. " +
				"You cannot pause a running job (409). Cancel it instead, or pause its queue or type.",
			Params:          []rest.Param{jobIfMatchParam(), rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[api.PauseRequest](), BodyOptional: true,
			SuccessResponses: one, ErrorStatuses: errorStatuses,
			CurlExample: `$ORRERY/v1/jobs/42/pause --json '{"reason":"the customer asked","for":"2h"}'`,
			Handle:      h.Backend.PauseHandler(true, h.setJobPaused),
		},
		{
			Method: http.MethodPost, Path: "/v1/jobs/{id}/resume", OperationID: "resumeJob", Tag: "jobs", Permission: access.Submit,
			Summary:          "Resume a job",
			Params:           []rest.Param{jobIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: one, ErrorStatuses: errorStatuses,
			CurlExample: `-X POST $ORRERY/v1/jobs/42/resume`,
			Handle:      h.Backend.PauseHandler(false, h.setJobPaused),
		},
	}
}

func (h *Handler) setJobPaused(response *rest.Response, r *http.Request, p backend.PauseRequest) error {
	return h.proposeJobAction(response, r, nil, func(id job.ID, rev uint64) command.Command {
		return &command.PauseJob{Job: id, Paused: p.Paused, Reason: p.Reason, Until: p.Until, ExpectedRev: rev}
	})
}

func (h *Handler) signalRoutes() []rest.Route {
	return []rest.Route{{
		Method: http.MethodPost, Path: "/v1/jobs/{id}/signals/{name}", OperationID: "signalJob", Tag: "jobs", Permission: access.Submit,
		Summary: "Send a signal to a job",
		Description: "The request body is delivered to the first step of the job that waits for a signal with this name. " +
			"If no step is waiting yet, the signal is stored until one does.",
		Params:          []rest.Param{jobIfMatchParam(), rest.RequestIDParam()},
		RequestBodyType: reflect.TypeFor[rest.SignalPayloadSchema](), BodyOptional: true,
		SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The updated job.", JSONBodyType: reflect.TypeFor[job.Job]()}},
		ErrorStatuses:    []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed, http.StatusUnsupportedMediaType},
		CurlExample:      `-X POST $ORRERY/v1/jobs/42/signals/approved --json '{"by":"ann"}'`,
		Handle:           h.signalJob,
	}}
}

func (h *Handler) signalJob(response *rest.Response, r *http.Request, _ *rest.Query) error {
	name, err := rest.ParsePathName(r, "name", "a signal")
	if err != nil {
		return err
	}
	payload, err := response.ReadSignalPayload(r)
	if err != nil {
		return err
	}
	return h.proposeJobAction(response, r, nil, func(id job.ID, rev uint64) command.Command {
		return &command.SignalJob{Job: id, Name: name, Payload: payload, ExpectedRev: rev}
	})
}
