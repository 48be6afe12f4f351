package batchapi

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/query"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

func batchView(b *model.Batch) *api.Batch {
	p := api.BatchProgress{Total: b.Jobs.Total()}
	if p.Ended = p.Total - b.Jobs.Unfinished(); p.Total > 0 {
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
			Method: http.MethodGet, Path: "/v1/batches", OperationID: "listBatches", Tag: "batches", Permission: access.View,
			Summary: "List batches",
			Params: slices.Concat([]rest.Param{
				{Name: "state", Kind: "list", Doc: "Only batches in one of these states.", Enum: rest.EnumNames[job.BatchState]()},
				{Name: "parent", Kind: "integer", Doc: "Only batches with this parent."},
				{Name: "tag", Kind: "list", Doc: "Only batches with all of these tags."},
				{Name: "text", Kind: "string", Doc: "Only batches whose description contains this string."},
			}, rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of batches, newest first. The Link header with rel=next has the URL of the next page.", JSONBodyType: reflect.TypeFor[api.BatchList]()}},
			CurlExample:      `"$ORRERY/v1/batches?state=open,running"`,
			Handle:           h.listBatches,
		},
		{
			Method: http.MethodGet, Path: "/v1/batches/{id}", OperationID: "getBatch", Tag: "batches", Permission: access.View,
			Summary:     "Get a batch",
			Description: "Returns the batch with its job counts. To list its jobs, use GET /v1/jobs?batch=ID.",
			Params: slices.Concat([]rest.Param{
				{Name: "wait", Kind: "duration", Doc: "How long to wait for the batch to finish, up to 10m. If the wait times out, the response has the batch's current state.", Example: "30s"},
			}, backend.ConsistencyParams()),
			SuccessResponses: batchResponseSpecs(), ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `"$ORRERY/v1/batches/42?wait=30s"`,
			Handle:      h.getBatch,
		},
		{
			Method: http.MethodGet, Path: "/v1/batches/{id}/explain", OperationID: "explainBatch", Tag: "batches", Permission: access.View,
			Summary:          "Explain why a batch has not finished",
			Params:           backend.ConsistencyParams(),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The explanation, with reasons and suggestions.", JSONBodyType: reflect.TypeFor[api.BatchExplanation]()}}, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/batches/42/explain`,
			Handle:      h.explainBatch,
		},
	}
}

func batchResponseSpecs() []rest.ResponseSpec {
	return []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The batch.", JSONBodyType: reflect.TypeFor[api.Batch]()}}
}

func (h *Handler) listBatches(response *rest.Response, r *http.Request, q *rest.Query) error {
	f := query.BatchFilter{
		Namespace: response.Namespace, Parent: job.ID(q.Integer("parent", 0, 1, 1<<62)), Tags: q.List("tag"), DescriptionContains: q.NonEmptyString("text", rest.MaxSearchTextBytes),
	}
	f.States = rest.ParseEnumListParam[job.BatchState](q, "state")
	p := q.ParsePage("batches")
	if err := h.Backend.PrepareJSONReadWithFlush(response, r, q); err != nil {
		return err
	}
	rows, next, err := h.Machine.Query().Batches(r.Context(), f, p.AfterID, p.Limit)
	if err != nil {
		return err
	}
	list := api.BatchList{Batches: make([]*api.Batch, len(rows))}
	for i, b := range rows {
		list.Batches[i] = batchView(b)
	}
	if next != 0 {
		list.NextCursor = response.LinkNextPage(r, next, p.CursorScope)
	}
	return response.WriteJSON(http.StatusOK, &list)
}

func (h *Handler) getBatch(response *rest.Response, r *http.Request, q *rest.Query) error {
	wait := q.WaitDuration()
	b, err := h.batchFromRequest(response, r, q)
	if err == nil && wait > 0 && !b.State.Ended() {
		b, err = backend.AwaitRow(r.Context(), h.Backend, response, b.ID, wait, true, h.Machine.Batch, func(b *model.Batch) (bool, error) { return b.State.Ended(), nil })
		applied, _ := h.Machine.AppliedPosition()
		response.SetIndexHeader(applied)
	}
	if err == nil {
		err = response.ReserveEncodingMemory(r, b.Msgsize())
	}
	if err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, batchView(b))
}

// batchFromRequest returns the batch whose ID is in the path, at the requested read consistency.
func (h *Handler) batchFromRequest(response *rest.Response, r *http.Request, q *rest.Query) (*model.Batch, error) {
	id, err := pathBatchID(r)
	if err != nil {
		return nil, err
	}
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return nil, err
	}
	return h.FindBatch(r.Context(), response, id)
}

// pathBatchID parses the batch ID in the path.
func pathBatchID(r *http.Request) (job.ID, error) { return rest.ParsePathID(r, "a batch ID") }

// FindBatch returns a batch in the request's namespace. If the batch is missing, this node may be
// lagging, so FindBatch catches up with the leader and looks once more.
func (h *Handler) FindBatch(ctx context.Context, r *rest.Response, id job.ID) (*model.Batch, error) {
	for caughtUp := false; ; caughtUp = true {
		b, err := h.Machine.Batch(ctx, id)
		if err == nil && b.Namespace != r.Namespace {
			err = job.ErrBatchNotFound
		}
		if !errors.Is(err, job.ErrBatchNotFound) {
			return b, err
		}
		if caughtUp {
			e := *job.ErrBatchNotFound
			e.Message = "batch " + id.String() + " not found"
			return nil, &e
		}
		if err := h.Backend.CatchUpOnce(ctx, r); err != nil {
			return nil, err
		}
	}
}

// writeBatch responds with the current state of a batch.
func (h *Handler) writeBatch(response *rest.Response, r *http.Request, id job.ID) error {
	b, err := h.FindBatch(r.Context(), response, id)
	if err != nil {
		return err
	}
	applied, _ := h.Machine.AppliedPosition()
	response.RaiseIndexHeader(applied)
	return response.WriteJSON(http.StatusOK, batchView(b))
}

// proposeAndWriteBatch proposes c and responds with the updated batch.
func (h *Handler) proposeAndWriteBatch(response *rest.Response, r *http.Request, id job.ID, c command.Command) error {
	if _, err := h.Backend.ProposeCommand(response, r, c); err != nil {
		return err
	}
	return h.writeBatch(response, r, id)
}
