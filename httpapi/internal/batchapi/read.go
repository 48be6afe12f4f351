package batchapi

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sliceutil"
)

func batchView(batch *model.Batch) *api.Batch {
	progress := api.BatchProgress{Total: batch.Jobs.Total()}
	progress.Ended = progress.Total - batch.Jobs.Unfinished()
	if progress.Total > 0 {
		progress.Percent = float64(progress.Ended*1000/progress.Total) / 10 // rounded down to one decimal place
	}

	view := *batch
	view.OnSuccess = withoutCreator(batch.OnSuccess)
	view.OnFailure = withoutCreator(batch.OnFailure)
	view.OnComplete = withoutCreator(batch.OnComplete)
	return &api.Batch{Batch: *view.Public(), Progress: progress}
}

// withoutCreator returns a copy of a template that is valid in another request.
func withoutCreator(template *model.Template) *model.Template {
	if template == nil {
		return nil
	}
	reusable := *template
	reusable.CreatedBy = ""
	return &reusable
}

func (h *Handler) batchReadRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/batches",
			OperationID: "listBatches",
			Permission:  access.View,
			Summary:     "List batches",
			Params: []rest.Param{
				{Name: "state", Kind: "list", Doc: "Only batches in one of these states.", Enum: rest.EnumNames[job.BatchState]()},
				{Name: "parent", Kind: "integer", Doc: "Only batches with this parent."},
				{Name: "tag", Kind: "list", Doc: "Only batches with all of these tags."},
				{Name: "text", Doc: "Only batches whose description contains this string."},
			},
			Paged:       true,
			Returns:     "A page of batches, newest first. The Link header with rel=next has the URL of the next page.",
			CurlExample: `"$ORRERY/v1/batches?state=open,running"`,
			Handler:     rest.Out(h.listBatches),
		},
		{
			Pattern:     "GET /v1/batches/{id}",
			OperationID: "getBatch",
			Permission:  access.View,
			Summary:     "Get a batch",
			Description: "Returns the batch with its job counts. To list its jobs, use GET /v1/jobs?batch=ID.",
			Params:      []rest.Param{rest.WaitParam},
			Returns:     "The batch.",
			CurlExample: `"$ORRERY/v1/batches/42?wait=30s"`,
			Handler:     rest.Out(h.getBatch),
		},
		{
			Pattern:     "GET /v1/batches/{id}/explain",
			OperationID: "explainBatch",
			Permission:  access.View,
			Summary:     "Explain why a batch has not finished",
			Returns:     "The explanation, with reasons and suggestions.",
			CurlExample: `$ORRERY/v1/batches/42/explain`,
			Handler:     rest.Out(h.explainBatch),
		},
	}
}

func (h *Handler) listBatches(x *rest.Exchange) (*api.BatchList, error) {
	q := x.Query
	filter := query.BatchFilter{
		Namespace:           x.Namespace,
		Parent:              job.ID(q.Integer("parent", 0, 1, 1<<62)),
		Tags:                q.List("tag"),
		DescriptionContains: q.NonEmptyString("text", rest.MaxSearchTextBytes),
	}
	filter.States = rest.ParseEnumListParam[job.BatchState](q, "state")
	page := q.ParsePage("batches")

	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}
	rows, next, err := h.Machine.Query().Batches(x.Context(), filter, page.AfterID, page.Limit)
	if err != nil {
		return nil, err
	}
	return &api.BatchList{Batches: sliceutil.Map(rows, batchView), NextCursor: x.LinkNextPage(next, page.CursorScope)}, nil
}

func (h *Handler) getBatch(x *rest.Exchange) (*api.Batch, error) {
	wait := x.Query.WaitDuration()
	batch, err := h.FindBatch(x, x.ID)
	if err == nil && wait > 0 && !batch.State.Ended() {
		const terminalOnly = true
		hasEnded := func(b *model.Batch) bool { return b.State.Ended() }
		batch, err = backend.AwaitRow(h.Backend, x, batch.ID, wait, terminalOnly, h.Machine.Batch, hasEnded)
	}
	h.ReportAppliedIndex(x)
	if err != nil {
		return nil, err
	}

	if err := x.ReserveEncodingMemory(batch.Msgsize()); err != nil {
		return nil, err
	}
	return batchView(batch), nil
}
