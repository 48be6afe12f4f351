package jobapi

import (
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

func (h *Handler) getJob(x *rest.Exchange) (*model.Job, error) {
	wait := x.Query.WaitDuration()
	minIndex := backend.MinIndex(x)
	j, err := h.FindJob(x, x.ID)
	if err == nil && wait > 0 && !j.State.Terminal() {
		// In a long poll, min_index waits for a change of the job, not for the node.
		terminalOnly := minIndex == 0
		j, err = backend.AwaitRow(h.Backend, x, x.ID, wait, terminalOnly, h.Machine.Job, func(j *model.Job) bool {
			hasChanged := minIndex > 0 && backend.JobLastChangeIndex(j) >= minIndex
			return j.State.Terminal() || hasChanged
		})
	}
	if err != nil {
		return nil, err
	}

	j, err = h.JobResponse(x, j)
	if err != nil {
		return nil, err
	}
	if wait > 0 {
		x.SetIndexHeader(backend.JobLastChangeIndex(j))
	}
	x.SetETagRevision(j.Rev)

	if h.Machine.AwaitsLease(j) {
		j = new(*j)
		j.AgentLost = true
	}
	return j, nil
}

func (h *Handler) listJobs(x *rest.Exchange) (*api.JobList, error) {
	filter := ParseFilter(x.Query, h.Machine.Now())
	filter.Namespace = x.Namespace
	brief := x.Query.Boolean("brief", false)
	page := x.Query.ParsePage("jobs")
	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}

	start := time.Now()
	found, err := h.Machine.Query().ListJobs(x.Context(), filter, page.AfterID, page.Limit, rest.MaxUnindexedScanTime)
	if err != nil {
		return nil, err
	}
	rest.SetSearchTiming(x, start)

	list := api.JobList{Jobs: sliceutil.Map(found.Jobs, (*model.Job).Public), Scanned: found.ScannedJobCount}
	for i, j := range list.Jobs {
		j.AgentLost = h.Machine.AwaitsLease(found.Jobs[i])
	}
	if brief {
		served := h.servedIn(x.Namespace)
		for i, j := range list.Jobs {
			list.Jobs[i] = withoutLargeFields(j)
			list.Previews = append(list.Previews, h.preview(x, found.Jobs[i], served))
		}
	}
	list.NextCursor = x.LinkNextPage(found.NextAfterID, page.CursorScope)
	return &list, nil
}

// withoutLargeFields returns a copy of j without the fields that are omitted when a request sets
// the "brief" parameter.
func withoutLargeFields(j *job.Job) *job.Job {
	short, spec := *j, *j.Spec
	spec.Payload, spec.PayloadBytes = nil, nil
	short.Spec = &spec
	short.Result = nil
	short.ResultBytes = nil
	short.Attempts = nil
	short.Collected = nil
	short.WaitingFor = nil

	if j.UsesSteps() {
		short.Steps = &job.Steps{Suspended: j.Steps.IsSuspended(), Sagas: briefSagas(j.Steps.SagaState())}
		if j.OwesRollback() { // job.Job.HasCancelledSaga needs it
			short.Steps.Cleanup = j.Steps.Cleanup
		}
	}

	if n := len(j.Attempts); n > 0 {
		short.Attempts = []job.Attempt{j.Attempts[n-1]}
		short.Attempts[0].Error = nil
	}
	if f := j.Error; f != nil && f.Stack != "" {
		trimmed := *f
		trimmed.Stack = ""
		short.Error = &trimmed
	}
	return &short
}

// briefSagas returns only whether a job's saga is being cancelled or rolled back, or nil if it is not.
func briefSagas(sagas job.Sagas) *job.Sagas {
	if rollback := sagas.Rollback; rollback != nil {
		return &job.Sagas{CancelRequested: sagas.CancelRequested, Rollback: &job.Rollback{State: rollback.State, Decided: rollback.Decided}}
	}
	if sagas.CancelRequested {
		return &job.Sagas{CancelRequested: true}
	}
	return nil
}
