package jobapi

import (
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) getJob(response *rest.Response, r *http.Request, q *rest.Query, id job.ID) error {
	if _, err := rest.NegotiateMediaType(r, rest.MediaJSON); err != nil {
		return err
	}
	wait := q.WaitDuration()
	minIndex := uint64(q.Integer("min_index", 0, 0, 1<<62)) //nolint:gosec // not negative
	if err := q.Err(); err != nil {
		return err
	}
	if wait > 0 && minIndex > 0 {
		// In a long poll, min_index means "wait until the job has a change at this log index or
		// later". Remove the parameter, because EnsureReadConsistency would take it to mean "wait
		// until this node has applied this log index".
		delete(q.Values, "min_index")
	}
	if err := h.Backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	j, err := h.Backend.FindJobWithCatchUp(r.Context(), response, id)
	switch {
	case err != nil:
	case wait > 0 && minIndex > 0:
		j, err = h.Backend.AwaitJob(r.Context(), response, id, wait, false, func(j *model.Job) (bool, error) {
			return backend.JobLastChangeIndex(j) >= minIndex || j.State.Terminal(), nil
		})
	case wait > 0 && !j.State.Terminal():
		j, err = h.Backend.AwaitJobFinished(r.Context(), response, id, wait)
	}
	if err != nil {
		return backend.WrapJobNotFound(id, err)
	}
	if j, err = h.Backend.ReserveJobResponseMemory(r.Context(), response, j); err != nil {
		return backend.WrapJobNotFound(id, err)
	}
	if wait > 0 {
		response.SetIndexHeader(backend.JobLastChangeIndex(j))
	}
	response.SetETagRevision(j.Rev)
	return h.Backend.WriteJob(r.Context(), response, http.StatusOK, j)
}

func (h *Handler) listJobs(response *rest.Response, r *http.Request, q *rest.Query) error {
	f := ParseFilter(q, h.Machine.Now())
	f.Namespace = response.Namespace
	brief := q.Boolean("brief", false)
	p := q.ParsePage("jobs")
	if err := h.Backend.PrepareJSONReadWithFlush(response, r, q); err != nil {
		return err
	}
	start := time.Now()
	found, err := h.Machine.Query().ListJobs(r.Context(), f, p.AfterID, p.Limit, rest.MaxUnindexedScanTime)
	if err != nil {
		return err
	}
	rest.SetSearchTiming(response, start)
	list := api.JobList{Jobs: append([]*job.Job{}, model.ToPublicSlice(found.Jobs)...), Scanned: found.ScannedJobCount}
	if brief {
		handled := h.handledTypes(response.Namespace)
		for i, j := range list.Jobs {
			list.Jobs[i] = withoutLargeFields(j)
			list.Previews = append(list.Previews, h.preview(response, found.Jobs[i], handled))
		}
	}
	if found.NextAfterID != 0 {
		list.NextCursor = response.LinkNextPage(r, found.NextAfterID, p.CursorScope)
	}
	return response.WriteJSON(http.StatusOK, &list)
}

// withoutLargeFields returns a copy of j without the fields that are omitted when a request sets
// the "brief" parameter.
func withoutLargeFields(j *job.Job) *job.Job {
	short, spec := *j, *j.Spec
	spec.Payload, spec.PayloadBytes = nil, nil
	short.Spec, short.Result, short.ResultBytes = &spec, nil, nil
	short.Attempts, short.Steps, short.Collected, short.WaitingFor = nil, nil, nil, nil
	if f := j.Error; f != nil && f.Stack != "" {
		trimmed := *f
		trimmed.Stack = ""
		short.Error = &trimmed
	}
	return &short
}
