package httpapi

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

func (h *jobHandler) getJob(w *response, r *http.Request, q *query) error {
	id, err := pathJobID(r)
	if err != nil {
		return err
	}
	if _, err := negotiate(r, mediaJSON); err != nil {
		return err
	}
	wait := q.wait()
	least := uint64(q.integer("min_index", 0, 0, 1<<62)) //nolint:gosec // not negative
	if err := q.err(); err != nil {
		return err
	}
	if wait > 0 && least > 0 {
		// The wait is for the job's change, not for the node to catch up.
		delete(q.values, "min_index")
	}
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	j, err := h.backend.findJob(r.Context(), w, id)
	switch {
	case err != nil:
	case wait > 0 && least > 0:
		j, err = h.backend.awaitJob(r.Context(), w, id, wait, false, func(j *job.Job) (bool, error) {
			return lastChangeIndex(j) >= least || j.State.Terminal(), nil
		})
	case wait > 0 && !j.State.Terminal():
		j, err = h.backend.awaitJobEnd(r.Context(), w, id, wait)
	}
	if err != nil {
		return wrapJobNotFound(id, err)
	}
	if j, err = h.backend.reserveJobResponse(r.Context(), w, j); err != nil {
		return wrapJobNotFound(id, err)
	}
	if wait > 0 {
		w.setIndex(lastChangeIndex(j))
	}
	w.setRevision(j.Rev)
	return h.backend.writeJob(r.Context(), w, http.StatusOK, j)
}

func (h *jobHandler) listJobs(w *response, r *http.Request, q *query) error {
	f := parseJobFilter(q, job.TimeOf(time.Now()))
	f.Namespace = w.namespace
	brief := q.boolean("brief", false)
	p := q.page("jobs")
	if err := h.backend.prepareList(w, r, q); err != nil {
		return err
	}
	began := time.Now()
	found, err := h.machine.ListJobs(r.Context(), f, p.after, p.limit, maxScanTime)
	if err != nil {
		return err
	}
	setSearchTiming(w, began)
	list := api.JobList{Jobs: append([]*job.Job{}, found.Jobs...), Scanned: found.Scanned}
	if brief {
		for i, j := range list.Jobs {
			list.Jobs[i] = briefJob(j)
		}
	}
	if found.Next != 0 {
		list.NextCursor = w.linkNextPage(r, found.Next, p.scope)
	}
	return w.writeJSON(http.StatusOK, &list)
}

// briefJob returns the job without what may be long.
func briefJob(j *job.Job) *job.Job {
	short, spec := *j, *j.Spec
	spec.Payload, spec.PayloadBytes = nil, nil
	short.Spec, short.Result, short.ResultBytes = &spec, nil, nil
	short.Attempts, short.Steps, short.Collected, short.WaitingFor = nil, nil, nil, nil
	if e := j.Error; e != nil && e.Stack != "" {
		without := *e
		without.Stack = ""
		short.Error = &without
	}
	return &short
}
