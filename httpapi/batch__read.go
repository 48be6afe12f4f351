package httpapi

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

func batchView(b *job.Batch) *api.Batch {
	p := api.BatchProgress{Total: b.Jobs.Total()}
	if p.Ended = p.Total - b.Jobs.Unfinished(); p.Total > 0 {
		p.Percent = float64(p.Ended*1000/p.Total) / 10
	}
	return &api.Batch{Batch: *b, Progress: p}
}

func (h *batchHandler) batchReadRoutes() []route {
	return []route{
		{
			method: http.MethodGet, path: "/v1/batches", operationID: "listBatches", tag: "batches", permission: access.View,
			summary: "List batches, newest first",
			params: slices.Concat([]param{
				{name: "state", kind: "list", doc: "Only batches in one of these states.", enum: enumNames(job.BatchOpen, job.BatchCancelled)},
				{name: "parent", kind: "integer", doc: "Only batches with this parent."},
				{name: "tag", kind: "list", doc: "Only batches with all of these tags."},
				{name: "text", kind: "string", doc: "Only batches in whose description this text occurs."},
			}, pageParams(), consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: reflect.TypeFor[api.BatchList]()}},
			curl:      `"$ORRERY/v1/batches?state=open,running"`,
			handle:    h.listBatches,
		},
		{
			method: http.MethodGet, path: "/v1/batches/{id}", operationID: "getBatch", tag: "batches", permission: access.View,
			summary: "Get a batch with its counts, now or when it has ended",
			doc:     "Its jobs are listed by GET /v1/jobs?batch=ID.",
			params: slices.Concat([]param{
				{name: "wait", kind: "duration", doc: "Wait for the end of the batch for up to this long, at most 10m; then it comes as it is.", example: "30s"},
			}, consistencyParams()),
			responses: batchResponses(), errorStatuses: []int{http.StatusNotFound},
			curl:   `"$ORRERY/v1/batches/42?wait=30s"`,
			handle: h.getBatch,
		},
		{
			method: http.MethodGet, path: "/v1/batches/{id}/explain", operationID: "explainBatch", tag: "batches", permission: access.View,
			summary:   "Say why a batch has not ended",
			params:    consistencyParams(),
			responses: []responseSpec{{status: http.StatusOK, doc: "In sentences.", body: reflect.TypeFor[api.BatchExplanation]()}}, errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/batches/42/explain`,
			handle: h.explainBatch,
		},
	}
}

func batchResponses() []responseSpec {
	return []responseSpec{{status: http.StatusOK, doc: "The batch as it is now.", body: reflect.TypeFor[api.Batch]()}}
}

func (h *batchHandler) listBatches(w *response, r *http.Request, q *query) error {
	f := fsm.BatchFilter{
		Namespace: w.namespace, Parent: job.ID(q.integer("parent", 0, 1, 1<<62)), Tags: q.list("tag"), Text: q.nonEmptyString("text", maxSearchText),
	}
	f.States = enumList[job.BatchState](q, "state")
	p := q.page("batches")
	if err := h.backend.prepareList(w, r, q); err != nil {
		return err
	}
	rows, next, err := h.machine.Batches(r.Context(), f, p.after, p.limit)
	if err != nil {
		return err
	}
	list := api.BatchList{Batches: make([]*api.Batch, len(rows))}
	for i, b := range rows {
		list.Batches[i] = batchView(b)
	}
	if next != 0 {
		list.NextCursor = w.linkNextPage(r, next, p.scope)
	}
	return w.writeJSON(http.StatusOK, &list)
}

func (h *batchHandler) getBatch(w *response, r *http.Request, q *query) error {
	wait := q.wait()
	b, err := h.requestedBatch(w, r, q)
	if err == nil && wait > 0 && !b.State.Ended() {
		b, err = awaitRow(r.Context(), h.backend, w, b.ID, wait, true, h.machine.Batch, func(b *job.Batch) (bool, error) { return b.State.Ended(), nil })
		applied, _ := h.machine.Applied()
		w.setIndex(applied)
	}
	if err == nil {
		err = w.reserveResponse(r, b.Msgsize())
	}
	if err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, batchView(b))
}

// requestedBatch returns the batch that a request to read names.
func (h *batchHandler) requestedBatch(w *response, r *http.Request, q *query) (*job.Batch, error) {
	id, err := pathBatchID(r)
	if err != nil {
		return nil, err
	}
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return nil, err
	}
	return h.findBatch(r.Context(), w, id)
}

// pathBatchID parses the batch ID in the path.
func pathBatchID(r *http.Request) (job.ID, error) { return pathID(r, "a batch's id") }

// findBatch returns a batch as this node knows it. That there is none is said only after the
// leader was asked how far the log has come.
func (h *batchHandler) findBatch(ctx context.Context, w *response, id job.ID) (*job.Batch, error) {
	for asked := false; ; asked = true {
		b, err := h.machine.Batch(ctx, id)
		if err == nil && b.Namespace != w.namespace {
			err = job.ErrBatchNotFound
		}
		if !errors.Is(err, job.ErrBatchNotFound) {
			return b, err
		}
		if asked {
			e := *job.ErrBatchNotFound
			e.Message = "there is no batch " + id.String()
			return nil, &e
		}
		if err := h.backend.catchUp(ctx); err != nil {
			return nil, err
		}
	}
}

// writeBatch answers with a batch as it is now.
func (h *batchHandler) writeBatch(w *response, r *http.Request, id job.ID) error {
	b, err := h.findBatch(r.Context(), w, id)
	if err != nil {
		return err
	}
	applied, _ := h.machine.Applied()
	w.raiseIndex(applied)
	return w.writeJSON(http.StatusOK, batchView(b))
}

// updateBatch proposes a command about a batch, and answers with it.
func (h *batchHandler) updateBatch(w *response, r *http.Request, id job.ID, c command.Command) error {
	if _, err := h.backend.proposeCommand(w, r, c); err != nil {
		return err
	}
	return h.writeBatch(w, r, id)
}
