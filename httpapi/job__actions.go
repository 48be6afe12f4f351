package httpapi

import (
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// jobIfMatchParam is the header by which only a certain revision is acted on.
func jobIfMatchParam() param {
	return param{name: "If-Match", in: "header", kind: "string", doc: "Only when the job has this revision, as in the ETag of an answer; * means any. The ETag of a 412 tells the revision that it has.", example: `"7"`}
}

// jobIfMatch reads If-Match; zero means any revision.
func jobIfMatch(r *http.Request) (uint64, error) {
	if len(r.Header.Values("If-None-Match")) > 0 {
		return 0, errInvalidHeader("If-None-Match", "makes no sense here")
	}
	when, err := readPrecondition(r)
	return when.Rev, err
}

// jobAction answers requests that do one thing to one job and have no body.
func (h *jobHandler) jobAction(make func(id job.ID, rev uint64) command.Command) handlerFunc {
	return func(w *response, r *http.Request, _ *query) error {
		err := w.requireEmptyBody(r)
		if err != nil {
			return err
		}
		return h.proposeJobAction(w, r, make)
	}
}

func (h *jobHandler) cancelJob(w *response, r *http.Request, _ *query) error {
	reason, err := w.readReason(r)
	if err != nil {
		return err
	}
	return h.proposeJobAction(w, r, func(id job.ID, rev uint64) command.Command {
		return &command.Cancel{Job: id, Reason: reason, Rev: rev}
	})
}

func (h *jobHandler) proposeJobAction(w *response, r *http.Request, make func(id job.ID, rev uint64) command.Command) error {
	id, err := pathJobID(r)
	if err != nil {
		return err
	}
	rev, err := jobIfMatch(r)
	if err != nil {
		return err
	}
	res, err := h.backend.proposeCommand(w, r, make(id, rev))
	switch {
	case isRevisionConflict(err):
		return h.jobRevisionConflict(r, id, rev, res.Index)
	case err != nil:
		return wrapJobNotFound(id, err)
	}
	j, err := h.machine.Job(r.Context(), id)
	if err != nil {
		return wrapJobNotFound(id, err)
	}
	w.setRevision(j.Rev)
	return h.backend.writeJob(r.Context(), w, http.StatusOK, j)
}

// jobRevisionConflict is the refusal of an action on a revision that the job did not have at an index.
func (h *jobHandler) jobRevisionConflict(r *http.Request, id job.ID, rev, index uint64) error {
	if err := h.machine.WaitApplied(r.Context(), index); err != nil {
		return err
	}
	j, err := h.machine.Job(r.Context(), id)
	if err != nil {
		return wrapJobNotFound(id, err)
	}
	e := job.Errorf(job.Conflict, "precondition_failed", "job %d was changed meanwhile: its revision is %d, not %d", id, j.Rev, rev).
		WithHint("read it again, and decide by what it is now")
	return &httpError{cause: e, status: http.StatusPreconditionFailed, revision: j.Rev}
}

func (h *jobHandler) jobPauseRoutes() []route {
	refusals := []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed}
	one := []responseSpec{{status: http.StatusOK, doc: "The job as it is now.", body: reflect.TypeFor[job.Job]()}}
	return []route{
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/pause", operationID: "pauseJob", tag: "jobs", permission: access.Submit,
			summary: "Keep a waiting job from being started",
			doc: "It is scheduled then, with paused, until it is resumed or until the time that is given, and gets its place in the queue back. " +
				"Its deadline for the first start goes on. A running job is refused: cancel it, or pause its queue or its type.",
			params: []param{jobIfMatchParam(), requestIDParam()},
			body:   reflect.TypeFor[api.PauseRequest](), bodyOptional: true,
			responses: one, errorStatuses: refusals,
			curl:   `$ORRERY/v1/jobs/42/pause --json '{"reason":"the customer asked","for":"2h"}'`,
			handle: h.pauseJob,
		},
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/resume", operationID: "resumeJob", tag: "jobs", permission: access.Submit,
			summary:   "End the pause of a job",
			params:    []param{jobIfMatchParam(), requestIDParam()},
			responses: one, errorStatuses: refusals,
			curl:   `-X POST $ORRERY/v1/jobs/42/resume`,
			handle: h.jobAction(func(id job.ID, rev uint64) command.Command { return &command.PauseJob{Job: id, Rev: rev} }),
		},
	}
}

func (h *jobHandler) pauseJob(w *response, r *http.Request, _ *query) error {
	p, err := h.backend.readPause(w, r)
	if err != nil {
		return err
	}
	return h.proposeJobAction(w, r, func(id job.ID, rev uint64) command.Command {
		return &command.PauseJob{Job: id, Paused: true, Reason: p.reason, Until: p.until, Rev: rev}
	})
}

func (h *jobHandler) signalRoutes() []route {
	return []route{{
		method: http.MethodPost, path: "/v1/jobs/{id}/signals/{name}", operationID: "signalJob", tag: "jobs", permission: access.Submit,
		summary: "Send a signal to a job",
		doc:     "The first step of the job that waits for a signal of this name gets the body, also when it begins to wait later.",
		params:  []param{jobIfMatchParam(), requestIDParam()},
		body:    reflect.TypeFor[signalPayloadSchema](), bodyOptional: true,
		responses:     []responseSpec{{status: http.StatusOK, doc: "The job as it is now.", body: reflect.TypeFor[job.Job]()}},
		errorStatuses: []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed, http.StatusUnsupportedMediaType},
		curl:          `-X POST $ORRERY/v1/jobs/42/signals/approved --json '{"by":"ann"}'`,
		handle:        h.signalJob,
	}}
}

func (h *jobHandler) signalJob(w *response, r *http.Request, _ *query) error {
	name, err := pathName(r, "name", "a signal")
	if err != nil {
		return err
	}
	payload, err := w.readSignal(r)
	if err != nil {
		return err
	}
	return h.proposeJobAction(w, r, func(id job.ID, rev uint64) command.Command {
		return &command.SignalJob{Job: id, Name: name, Payload: payload, Rev: rev}
	})
}
