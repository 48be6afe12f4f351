package httpapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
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
	return when.rev, err
}

// jobAction answers requests that do one thing to one job and have no body.
func (a *API) jobAction(make func(id job.ID, rev uint64) command.Command) handlerFunc {
	return func(w *response, r *http.Request, _ *query) error {
		err := a.decodeBody(w, r, maxSmallBody, true, nil, func(*decoder, fieldPath, string, []byte) {})
		if err != nil {
			return err
		}
		return a.proposeJobAction(w, r, make)
	}
}

func (a *API) cancelJob(w *response, r *http.Request, _ *query) error {
	reason, err := a.readReason(w, r)
	if err != nil {
		return err
	}
	return a.proposeJobAction(w, r, func(id job.ID, rev uint64) command.Command {
		return &command.Cancel{Job: id, Reason: reason, Rev: rev}
	})
}

func (a *API) proposeJobAction(w *response, r *http.Request, make func(id job.ID, rev uint64) command.Command) error {
	id, err := pathJobID(r)
	if err != nil {
		return err
	}
	rev, err := jobIfMatch(r)
	if err != nil {
		return err
	}
	item, err := w.commandItem(r, make(id, rev))
	if err != nil {
		return err
	}
	res, err := a.proposeOne(r.Context(), w, item)
	switch {
	case isRevisionConflict(err):
		return a.jobRevisionConflict(r, id, rev, res.Index)
	case err != nil:
		return wrapJobNotFound(id, err)
	}
	j, err := a.machine.Job(r.Context(), id)
	if err != nil {
		return wrapJobNotFound(id, err)
	}
	w.setRevision(j.Rev)
	return a.writeJob(r.Context(), w, http.StatusOK, j)
}

// jobRevisionConflict is the refusal of an action on a revision that the job did not have at an index.
func (a *API) jobRevisionConflict(r *http.Request, id job.ID, rev, index uint64) error {
	if err := a.machine.WaitApplied(r.Context(), index); err != nil {
		return err
	}
	j, err := a.machine.Job(r.Context(), id)
	if err != nil {
		return wrapJobNotFound(id, err)
	}
	e := job.Errorf(job.Conflict, "precondition_failed", "job %d was changed meanwhile: its revision is %d, not %d", id, j.Rev, rev).
		WithHint("read it again, and decide by what it is now")
	return &httpError{cause: e, status: http.StatusPreconditionFailed, revision: j.Rev}
}
