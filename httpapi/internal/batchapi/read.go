package batchapi

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func batchView(b *model.Batch) *api.Batch {
	p := api.BatchProgress{Total: b.Jobs.Total()}
	p.Ended = p.Total - b.Jobs.Unfinished()
	if p.Total > 0 {
		p.Percent = float64(p.Ended*1000/p.Total) / 10
	}
	own := *b
	for _, t := range []**model.Template{&own.OnSuccess, &own.OnFailure, &own.OnComplete} {
		if *t != nil { // omit the creator, so that the template is valid in another request
			*t = new(**t)
			(*t).CreatedBy = ""
		}
	}
	return &api.Batch{Batch: *own.Public(), Progress: p}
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
	f := query.BatchFilter{
		Namespace:           x.Namespace,
		Parent:              job.ID(q.Integer("parent", 0, 1, 1<<62)),
		Tags:                q.List("tag"),
		DescriptionContains: q.NonEmptyString("text", rest.MaxSearchTextBytes),
	}
	f.States = rest.ParseEnumListParam[job.BatchState](q, "state")
	p := q.ParsePage("batches")
	if err := h.FlushForRead(x); err != nil {
		return nil, err
	}
	rows, next, err := h.Machine.Query().Batches(x.Context(), f, p.AfterID, p.Limit)
	if err != nil {
		return nil, err
	}
	return &api.BatchList{Batches: rest.Views(rows, batchView), NextCursor: x.LinkNextPage(next, p.CursorScope)}, nil
}

func (h *Handler) getBatch(x *rest.Exchange) (*api.Batch, error) {
	wait := x.Query.WaitDuration()
	b, err := h.FindBatch(x, x.ID)
	if err == nil && wait > 0 && !b.State.Ended() {
		b, err = backend.AwaitRow(h.Backend, x, b.ID, wait, true, h.Machine.Batch, func(b *model.Batch) bool { return b.State.Ended() })
	}
	h.ReportAppliedIndex(x)
	if err == nil {
		err = x.ReserveEncodingMemory(b.Msgsize())
	}
	if err != nil {
		return nil, err
	}
	return batchView(b), nil
}
