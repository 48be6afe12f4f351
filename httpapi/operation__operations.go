package httpapi

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// operationHandler serves /v1/operations and /v1/dead-letters.
type operationHandler struct {
	backend  *Backend
	machine  *fsm.Machine
	node     Node
	admitter *admission.Admitter
}

// operationResource is all of the API that is about operations.
func (h *operationHandler) operationResource() resource {
	return resource{
		tag: "operations", doc: "What is done to many jobs: in the background, with progress, to the end.",
		routes: h.operationRoutes(),
		schemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[job.BulkAction]():     reflect.TypeFor[bulkActionSchema](),
			reflect.TypeFor[job.OperationState](): reflect.TypeFor[operationStateSchema](),
		},
		fieldDocs: fieldDocs{
			"Operation": {
				"id":          "Of the same sequence as the ids of jobs.",
				"namespace":   "Where its jobs are; absent for the default one.",
				"action":      "What is done to each job.",
				"filter":      "Which jobs, in the grammar of GET /v1/jobs.",
				"set":         "What is changed about them. A payload of more than 1 KiB is dropped when the operation ends.",
				"reason":      "Why, as was said at the start.",
				"per_second":  "How many jobs are changed in a second at most.",
				"state":       "Where the operation stands.",
				"revision":    "Grows with each step.",
				"created_at":  "When it was begun.",
				"created_by":  "The name of the token with which it was begun.",
				"finished_at": "When it ended.",
				"through":     "The newest job that there was at the start: later ones are left alone.",
				"position":    "All jobs up to this one were looked at.",
				"total":       "How many jobs fitted at the start.",
				"at_least":    "There were more than could be counted then.",
				"done":        "How many jobs were changed.",
				"skipped":     "How many had got into a state in which there was nothing to do.",
				"failed":      "How many refused.",
				"errors":      "Why the first of them did.",
				"error":       "Why the operation could not go on.",
			},
			"Change": {
				"priority": "Higher first.", "queue": "Where they wait.", "run_at": "When they may run.", "delay": "How long after the change they may run.",
				"payload": "What the handler gets.", "payload_bytes": "What the handler gets, in base64.",
			},
			"JobError": {"job": "Which job.", "message": "Why it could not be changed."},
		},
	}
}

func (h *operationHandler) operationRoutes() []route {
	one := []responseSpec{{status: http.StatusOK, doc: "The operation as it is now.", body: reflect.TypeFor[api.Operation]()}}
	return []route{
		{
			method: http.MethodGet, path: "/v1/operations", operationID: "listOperations", tag: "operations", permission: access.View,
			summary:   "List operations, newest first",
			doc:       "Those that have ended are kept for a week, the newest 1000 of them. The list omits `set.payload`.",
			params:    consistencyParams(),
			responses: []responseSpec{{status: http.StatusOK, doc: "All of them.", body: reflect.TypeFor[api.OperationList]()}},
			curl:      `$ORRERY/v1/operations`,
			handle:    h.listOperations,
		},
		{
			method: http.MethodPost, path: "/v1/operations", operationID: "startOperation", tag: "operations", permission: access.Operate,
			summary: "Do something to all jobs that a filter selects",
			doc: "The answer comes at once, and the leader does the work, also through changes of the leader. It is about the jobs that there are now, " +
				"and changes those that fit when it comes to them, each of them once. With dry_run the answer is how many fit now. " +
				"A job whose type's schema rejects the new payload is left unchanged and counted as failed.",
			params: []param{{name: "dry_run", kind: "boolean", defaultValue: false, doc: "Only count."}, requestIDParam()},
			body:   reflect.TypeFor[api.OperationRequest](),
			responses: []responseSpec{
				{status: http.StatusAccepted, doc: "It has begun. Location says where it is.", body: reflect.TypeFor[api.Operation]()},
				{status: http.StatusOK, doc: "How many jobs fit, for dry_run.", body: reflect.TypeFor[api.OperationPreview]()},
			},
			errorStatuses: []int{http.StatusBadRequest, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusTooManyRequests},
			curl:          `"$ORRERY/v1/operations?dry_run=true" --json '{"action":"cancel","filter":{"type":"echo","state":"pending"}}'`,
			handle:        h.startOperation,
		},
		{
			method: http.MethodGet, path: "/v1/operations/{id}", operationID: "getOperation", tag: "operations", permission: access.View,
			summary:   "Get an operation, now or when it has ended",
			params:    slices.Concat([]param{{name: "wait", kind: "duration", doc: "Wait for its end for up to this long, at most 10m.", example: "30s"}}, consistencyParams()),
			responses: one, errorStatuses: []int{http.StatusNotFound},
			curl:   `"$ORRERY/v1/operations/42?wait=30s"`,
			handle: h.getOperation,
		},
		{
			method: http.MethodPost, path: "/v1/operations/{id}/cancel", operationID: "cancelOperation", tag: "operations", permission: access.Operate,
			summary:   "Stop an operation",
			doc:       "What it has done stays done.",
			params:    []param{requestIDParam()},
			responses: one, errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
			curl:   `-X POST $ORRERY/v1/operations/42/cancel`,
			handle: h.cancelOperation,
		},
	}
}

func operationView(o *job.Operation) api.Operation {
	x := api.Operation{Operation: *o}
	switch {
	case o.State == job.OperationCompleted:
		x.Progress = 100
	case o.Total > 0 && !o.TotalIsLowerBound:
		x.Progress = min(99, 100*float64(o.Done+o.Skipped+o.Failed)/float64(o.Total))
	case o.MaxJobID > 0:
		x.Progress = min(99, 100*float64(o.Position)/float64(o.MaxJobID))
	}
	x.Progress = float64(int(x.Progress*10)) / 10
	return x
}

func (h *operationHandler) listOperations(w *response, r *http.Request, q *query) error {
	if err := h.backend.prepareRead(w, r, q); err != nil {
		return err
	}
	list, size := api.OperationList{Operations: []api.Operation{}}, 0
	for _, o := range h.machine.Operations() {
		if o.Namespace == w.namespace {
			shown := operationView(o)
			shown.Set.Payload, shown.Set.PayloadBytes = nil, nil
			list.Operations, size = append(list.Operations, shown), size+shown.Msgsize()
		}
	}
	if err := w.reserveResponse(r, size); err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, &list)
}

func (h *operationHandler) getOperation(w *response, r *http.Request, q *query) error {
	id, err := pathOperationID(r)
	if err != nil {
		return err
	}
	wait := q.wait()
	if err := h.backend.ensureFresh(r.Context(), w, q); err != nil {
		return err
	}
	o, err := h.machine.Operation(job.OperationKey(w.namespace, id))
	if errors.Is(err, job.ErrOperationNotFound) {
		// One that was just begun at another node is found here too.
		if err := h.backend.catchUp(r.Context()); err != nil {
			return err
		}
		o, err = h.machine.Operation(job.OperationKey(w.namespace, id))
	}
	if err == nil && wait > 0 {
		o, err = h.awaitOperation(r.Context(), w, o, wait)
	}
	if err != nil {
		return wrapOperationNotFound(id, err)
	}
	if err := w.reserveResponse(r, o.Msgsize()); err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, operationView(o))
}

// awaitOperation returns an operation once it has ended, or as it is when the time has
// passed or the node closes.
func (h *operationHandler) awaitOperation(ctx context.Context, w *response, o *job.Operation, d time.Duration) (*job.Operation, error) {
	ended := h.machine.SubscribeTypes(h.machine.LastEvent(), job.OperationEnded)
	waiting, stop, err := w.openLongRequest(ctx, waitMemory)
	if err != nil {
		return nil, err
	}
	defer stop()
	waiting, cancel := context.WithTimeout(waiting, d)
	defer cancel()
	for {
		if o, err = h.machine.Operation(o.Key()); err != nil || o.State != job.OperationRunning {
			return o, err
		}
		if _, err := ended.Next(waiting); err != nil {
			if ctx.Err() != nil {
				return nil, ctx.Err()
			}
			return h.machine.Operation(o.Key()) // a restore may have changed or discarded it
		}
	}
}

// pathOperationID parses the operation ID in the path.
func pathOperationID(r *http.Request) (job.ID, error) { return pathID(r, "the id of an operation") }

// wrapOperationNotFound says which operation it is that does not exist.
func wrapOperationNotFound(id job.ID, err error) error {
	if errors.Is(err, job.ErrOperationNotFound) {
		e := *job.ErrOperationNotFound
		e.Message = fmt.Sprintf("there is no operation %d", id)
		return e.WithHint("operations are forgotten a week after they ended; GET /v1/operations lists those that there are")
	}
	return err
}

func (h *operationHandler) startOperation(w *response, r *http.Request, q *query) error {
	c := &command.StartOperation{}
	f, dryRun, err := h.readOperation(w, r, q, c)
	if err != nil {
		return err
	}
	return h.countAndStartOperation(w, r, c, f, dryRun)
}

// maxCountTime bounds how long the jobs are counted that an operation is about.
const maxCountTime = 2 * time.Second

// countAndStartOperation counts the jobs that an operation is about, and records it unless it is only asked.
func (h *operationHandler) countAndStartOperation(w *response, r *http.Request, c *command.StartOperation, f *job.Filter, dryRun bool) error {
	if err := h.backend.catchUp(r.Context()); err != nil {
		return err
	}
	if err := h.machine.Flush(r.Context()); err != nil {
		return err
	}
	n, all, err := h.machine.CountJobsWithin(r.Context(), *f, maxCountTime)
	if err != nil {
		return err
	}
	c.Filter, c.Total, c.AtLeast = f.String(), n, !all
	if len(c.Filter) > job.MaxFilterBytes {
		return errTooLarge("/filter", fmt.Sprintf("is %d bytes long; the limit is %d", len(c.Filter), job.MaxFilterBytes))
	}
	if dryRun {
		return w.writeJSON(http.StatusOK, &api.OperationPreview{DryRun: true, Action: c.Action, Filter: c.Filter, Matched: n, AtLeast: !all})
	}
	o, err := h.proposeOperation(w, r, c)
	if err != nil {
		return err
	}
	w.Header().Set("Location", w.namespacedURL("/v1/operations/"+o.ID.String()))
	return w.writeJSON(http.StatusAccepted, operationView(o))
}

// proposeOperation records a command that answers with an operation, and returns that.
func (h *operationHandler) proposeOperation(w *response, r *http.Request, c command.Command) (*job.Operation, error) {
	res, err := h.backend.proposeCommand(w, r, c)
	if err != nil {
		return nil, err
	}
	o, err := h.machine.Operation(job.OperationKey(w.namespace, res.Job))
	return o, wrapOperationNotFound(res.Job, err)
}

// readOperation reads the body of POST into c, and returns the filter.
func (h *operationHandler) readOperation(w *response, r *http.Request, q *query, c *command.StartOperation) (f *job.Filter, dryRun bool, err error) {
	dryRun = q.boolean("dry_run", false)
	if err := q.err(); err != nil {
		return nil, false, err
	}
	now := job.TimeOf(time.Now())
	// Bulk cancellations and deletions free memory, so a small body is read even when memory is full.
	limit, full := int64(maxSubmissionBody), w.memoryExhausted()
	if full && r.ContentLength <= maxSmallBody {
		limit = maxSmallBody
	}
	err = w.decodeBody(r, limit, false, []string{"action", "filter", "set", "reason", "per_second", "dry_run"}, func(d *decoder, p fieldPath, name string, value []byte) {
		switch name {
		case "action":
			d.unmarshalText(p, value, &c.Action)
		case "filter":
			f = new(decodeJobFilter(d, p, value, now))
		case "set":
			c.Set = decodeJobPatch(d, p, value)
		case "reason":
			c.Reason = decodeReason(d, p, value)
		case "per_second":
			c.PerSecond = int(d.integer(p, value, 1, job.MaxOperationRate))
		case "dry_run":
			dryRun = d.boolean(p, value) || dryRun
		}
	})
	if err != nil {
		return nil, false, err
	}
	if full && c.Action != job.BulkCancel && c.Action != job.BulkDelete {
		return nil, false, errNoMemory
	}
	return f, dryRun, checkOperation(c, f, w.namespace)
}

// checkOperation says what is wrong with an operation, and narrows its filter to the states
// for which it is meant.
func checkOperation(c *command.StartOperation, f *job.Filter, namespace string) error {
	bad := func(pointer, format string, args ...any) error {
		return errInvalidFields("invalid_value", []job.FieldError{{Pointer: pointer, Detail: fmt.Sprintf(format, args...)}})
	}
	redriven := c.Set
	redriven.Queue, redriven.Payload = "", nil
	switch {
	case c.Action == 0:
		return bad("/action", "is required: cancel, retry, redrive, delete or set")
	case f == nil:
		return bad("/filter", "is required; {} selects all jobs")
	case c.Action == job.BulkSet && c.Set.IsZero():
		return bad("/set", "is required: it says what changes")
	case c.Action == job.BulkRedrive && !redriven.IsZero():
		return bad("/set", "may have payload and queue for dead letters that are redriven, and nothing else")
	case c.Action != job.BulkSet && c.Action != job.BulkRedrive && !c.Set.IsZero():
		return bad("/set", "makes no sense with %s", c.Action)
	}
	f.Namespace = namespace
	if err := c.Action.RestrictFilter(f); err != nil {
		return bad("/filter/state", "does not go with %s: %v", c.Action, err)
	}
	return nil
}

func (h *operationHandler) cancelOperation(w *response, r *http.Request, _ *query) error {
	id, err := pathOperationID(r)
	if err != nil {
		return err
	}
	if err := w.requireEmptyBody(r); err != nil {
		return err
	}
	o, err := h.proposeOperation(w, r, &command.EndOperation{Operation: id})
	if err != nil {
		return wrapOperationNotFound(id, err)
	}
	if err := w.reserveResponse(r, o.Msgsize()); err != nil {
		return err
	}
	return w.writeJSON(http.StatusOK, operationView(o))
}

// bulkActionSchema is what is done to many jobs.
type bulkActionSchema struct{}

// Schema implements huma.SchemaProvider.
func (bulkActionSchema) Schema(huma.Registry) *huma.Schema { return enumSchema(job.BulkActions()) }

// operationStateSchema is where an operation stands.
type operationStateSchema struct{}

// Schema implements huma.SchemaProvider.
func (operationStateSchema) Schema(huma.Registry) *huma.Schema {
	return enumSchema(enumNames(job.OperationRunning, job.OperationFailed))
}
