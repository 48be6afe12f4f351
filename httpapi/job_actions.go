package httpapi

import (
	"net/http"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
)

// jobMatchParam is the header by which only a certain revision is acted on.
func jobMatchParam() param {
	return param{name: "If-Match", in: "header", kind: "string", doc: "Only when the job has this revision, as in the ETag of an answer; * means any. The ETag of a 412 tells the revision that it has.", example: `"7"`}
}

// jobMatch reads If-Match; zero means any revision.
func jobMatch(r *http.Request) (uint64, error) {
	if len(r.Header.Values("If-None-Match")) > 0 {
		return 0, headerInvalid("If-None-Match", "makes no sense here")
	}
	when, err := readCondition(r)
	return when.rev, err
}

// act answers requests that do one thing to one job and have no body.
func (a *API) act(make func(id job.ID, rev uint64) command.Command) handler {
	return func(w *response, r *http.Request, _ *query) error {
		err := a.object(w, r, maxSmall, true, nil, func(*decoder, path, string, []byte) {})
		if err != nil {
			return err
		}
		return a.actOn(w, r, make)
	}
}

func (a *API) cancelJob(w *response, r *http.Request, _ *query) error {
	reason, err := a.readReason(w, r)
	if err != nil {
		return err
	}
	return a.actOn(w, r, func(id job.ID, rev uint64) command.Command {
		return &command.Cancel{Job: id, Reason: reason, Rev: rev}
	})
}

func (a *API) actOn(w *response, r *http.Request, make func(id job.ID, rev uint64) command.Command) error {
	id, err := pathID(r)
	if err != nil {
		return err
	}
	rev, err := jobMatch(r)
	if err != nil {
		return err
	}
	item, err := w.item(r, make(id, rev))
	if err != nil {
		return err
	}
	res, err := a.proposeOne(r.Context(), w, item)
	switch {
	case isConflict(err):
		return a.jobChanged(r, id, rev, res.Index)
	case err != nil:
		return unknownJob(id, err)
	}
	j, err := a.machine.Job(r.Context(), id)
	if err != nil {
		return unknownJob(id, err)
	}
	w.tag(j.Rev)
	return a.replyJob(r.Context(), w, http.StatusOK, j)
}

// jobChanged is the refusal of an action on a revision that the job did not have at an index.
func (a *API) jobChanged(r *http.Request, id job.ID, rev, index uint64) error {
	if err := a.machine.WaitApplied(r.Context(), index); err != nil {
		return err
	}
	j, err := a.machine.Job(r.Context(), id)
	if err != nil {
		return unknownJob(id, err)
	}
	e := job.Errorf(job.Conflict, "precondition_failed", "job %d was changed meanwhile: its revision is %d, not %d", id, j.Rev, rev).
		WithHint("read it again, and decide by what it is now")
	return &fault{public: e, status: http.StatusPreconditionFailed, revision: j.Rev}
}
