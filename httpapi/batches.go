package httpapi

import (
	"context"
	"errors"
	"net/http"
	"reflect"
	"slices"
	"strconv"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/internal/textutil"
)

func batchView(b *job.Batch) *api.Batch {
	p := api.BatchProgress{Total: b.Jobs.Total()}
	if p.Ended = p.Total - b.Jobs.Unfinished(); p.Total > 0 {
		p.Percent = float64(p.Ended*1000/p.Total) / 10
	}
	return &api.Batch{Batch: *b, Progress: p}
}

// batchResource is all of the API that is about batches.
func (a *API) batchResource() resource {
	return resource{
		tag: "batches", doc: "Jobs that are counted together, and jobs that are made when all of them have ended.",
		routes: slices.Concat(a.batchReadRoutes(), a.batchWriteRoutes()),
		schemaAliases: map[reflect.Type]reflect.Type{
			typeOf[job.BatchState]():  typeOf[batchStateSchema](),
			typeOf[job.StateCounts](): typeOf[stateCountsSchema](),
		},
		fieldDocs: fieldDocs{
			"Batch":        batchDocs(),
			"CreatedBatch": batchDocs(),
			"NestedCounts": {
				"unfinished": "Have not ended.",
				"succeeded":  "Have ended well.",
				"failed":     "Have failed, or were cancelled.",
			},
			"Callbacks": {
				"success":  "The job that on_success has made.",
				"failure":  "The job that on_failure has made.",
				"complete": "The job that on_complete has made.",
			},
		},
	}
}

// batchDocs documents the fields of a batch that is an answer.
func batchDocs() map[string]string {
	return map[string]string{
		"id":            "Lower than the ids of its jobs.",
		"namespace":     "Where it is, and its jobs with it; absent for the default one.",
		"description":   "For people.",
		"tags":          "Words to find it by.",
		"metadata":      "Keys and values of your own.",
		"parent":        "The batch that does not end before this one.",
		"on_success":    "The job that is made when every job has completed.",
		"on_failure":    "The job that is made when the batch has ended, and not every job has completed.",
		"on_complete":   "The job that is made when the batch has ended, however.",
		"state":         "open takes jobs and does not end; running ends with the last of its jobs; cancelling was asked to stop; succeeded, failed and cancelled have ended. What has failed succeeds when its bad jobs are retried and complete.",
		"jobs":          "How many jobs it has in each state; states without any are left out. A job that was deleted after its end stays counted.",
		"batches":       "How many batches have it as their parent.",
		"callbacks":     "Which jobs were made at its end.",
		"created_at":    "When it was made.",
		"created_by":    "The name of the token with which it was made.",
		"closed_at":     "Since when it takes no more jobs, but from its own.",
		"ended_at":      "When it ended first.",
		"cancel_reason": "Why it was cancelled.",
	}
}

func (a *API) batchReadRoutes() []route {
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
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: typeOf[api.BatchList]()}},
			curl:      `"$ORRERY/v1/batches?state=open,running"`,
			handle:    a.listBatches,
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
			handle: a.getBatch,
		},
		{
			method: http.MethodGet, path: "/v1/batches/{id}/explain", operationID: "explainBatch", tag: "batches", permission: access.View,
			summary:   "Say why a batch has not ended",
			params:    consistencyParams(),
			responses: []responseSpec{{status: http.StatusOK, doc: "In sentences.", body: typeOf[api.BatchExplanation]()}}, errorStatuses: []int{http.StatusNotFound},
			curl:   `$ORRERY/v1/batches/42/explain`,
			handle: a.explainBatch,
		},
	}
}

func batchResponses() []responseSpec {
	return []responseSpec{{status: http.StatusOK, doc: "The batch as it is now.", body: typeOf[api.Batch]()}}
}

func (a *API) listBatches(w *response, r *http.Request, q *query) error {
	if _, err := negotiate(r, mediaJSON); err != nil {
		return err
	}
	f := fsm.BatchFilter{
		Namespace: w.namespace, Parent: job.ID(q.integer("parent", 0, 1, 1<<62)), Tags: q.list("tag"), Text: q.nonEmptyString("text", maxSearchText),
	}
	for _, text := range q.list("state") {
		var s job.BatchState
		if err := s.UnmarshalText([]byte(text)); err != nil {
			q.fail("invalid_value", "state", "%s", errorWithSuggestion(err))
			continue
		}
		f.States = append(f.States, s)
	}
	p := q.page("batches")
	if err := a.ensureFresh(r.Context(), w, q, true); err != nil {
		return err
	}
	rows, next, err := a.machine.Batches(r.Context(), f, p.after, p.limit)
	if err != nil {
		return err
	}
	list := api.BatchList{Batches: make([]*api.Batch, len(rows))}
	for i, b := range rows {
		list.Batches[i] = batchView(b)
	}
	if next != 0 {
		list.NextCursor = encodeCursor(next, p.scope)
		setNextLink(w, r, list.NextCursor)
	}
	return a.writeJSON(w, http.StatusOK, &list)
}

func (a *API) getBatch(w *response, r *http.Request, q *query) error {
	wait := q.wait()
	b, err := a.requestedBatch(w, r, q)
	if err == nil && wait > 0 && !b.State.Ended() {
		b, err = awaitRow(r.Context(), a, b.ID, wait, true, a.machine.Batch, func(b *job.Batch) (bool, error) { return b.State.Ended(), nil })
		applied, _ := a.machine.Applied()
		w.setIndex(applied)
	}
	if err == nil {
		err = w.reserveResponse(r, b.Msgsize())
	}
	if err != nil {
		return err
	}
	return a.writeJSON(w, http.StatusOK, batchView(b))
}

// requestedBatch returns the batch that a request to read names.
func (a *API) requestedBatch(w *response, r *http.Request, q *query) (*job.Batch, error) {
	id, err := pathBatchID(r)
	if err != nil {
		return nil, err
	}
	if _, err := negotiate(r, mediaJSON); err != nil {
		return nil, err
	}
	if err := a.ensureFresh(r.Context(), w, q, false); err != nil {
		return nil, err
	}
	return a.findBatch(r.Context(), w, id)
}

// pathBatchID reads a batch's id from the path.
func pathBatchID(r *http.Request) (job.ID, error) {
	text := r.PathValue("id")
	id, err := strconv.ParseInt(text, 10, 64)
	if err != nil || id <= 0 || text[0] == '+' {
		return 0, errInvalid("invalid_id", "%q is not a batch's id; ids are whole numbers such as 42", textutil.Excerpt(text))
	}
	return job.ID(id), nil
}

// findBatch returns a batch as this node knows it. That there is none is said only after the
// leader was asked how far the log has come.
func (a *API) findBatch(ctx context.Context, w *response, id job.ID) (*job.Batch, error) {
	for asked := false; ; asked = true {
		b, err := a.machine.Batch(ctx, id)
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
		if err := a.catchUp(ctx); err != nil {
			return nil, err
		}
	}
}

// writeBatch answers with a batch as it is now.
func (a *API) writeBatch(w *response, r *http.Request, id job.ID) error {
	b, err := a.findBatch(r.Context(), w, id)
	if err != nil {
		return err
	}
	applied, _ := a.machine.Applied()
	w.raiseIndex(applied)
	return a.writeJSON(w, http.StatusOK, batchView(b))
}

// updateBatch proposes a command about a batch, and answers with it.
func (a *API) updateBatch(w *response, r *http.Request, id job.ID, c command.Command) error {
	item, err := w.commandItem(r, c)
	if err == nil {
		_, err = a.proposeOne(r.Context(), w, item)
	}
	if err != nil {
		return err
	}
	return a.writeBatch(w, r, id)
}

// batchStateSchema is where a batch stands.
type batchStateSchema struct{}

// Schema implements huma.SchemaProvider.
func (batchStateSchema) Schema(huma.Registry) *huma.Schema {
	return enumSchema(enumNames(job.BatchOpen, job.BatchCancelled))
}

// stateCountsSchema counts jobs by state.
type stateCountsSchema struct{}

// Schema implements huma.SchemaProvider.
func (stateCountsSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: &huma.Schema{Type: huma.TypeInteger, Format: "int64"}}
}
