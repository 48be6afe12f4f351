package httpapi

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"strconv"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

// batchFields are the fields of a batch that a user gives.
var batchFields = []string{"description", "tags", "metadata", "parent", "open", "jobs", "on_success", "on_failure", "on_complete"}

// fromAttemptParams say which attempt adds to a batch.
func fromAttemptParams() []param {
	return []param{
		{name: "from", kind: "integer", doc: "The job that adds, while it runs. A closed batch takes jobs and batches from its own jobs only."},
		{name: "fence", kind: "integer", doc: "That of the attempt that adds, so that one which is over by now adds nothing."},
	}
}

func (h *batchHandler) batchWriteRoutes() []route {
	refusals := []int{http.StatusNotFound, http.StatusConflict}
	many := []int{http.StatusNotFound, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusGatewayTimeout}
	return []route{
		{
			method: http.MethodPost, path: "/v1/batches", operationID: "createBatch", tag: "batches", permission: access.Submit,
			summary:   "Make a batch of jobs",
			doc:       "Up to 10,000 jobs and 4 MiB at once (8 MiB with type defaults applied); more are added while the batch is open. A batch that is neither open nor has jobs ends at once. Each callback is made once at most, whatever happens to nodes and jobs.",
			params:    append(fromAttemptParams(), requestIDParam()),
			body:      reflect.TypeFor[api.BatchDefinition](),
			responses: []responseSpec{{status: http.StatusCreated, doc: "The batch was recorded with its jobs. Location says where it is.", body: reflect.TypeFor[api.CreatedBatch]()}}, errorStatuses: many,
			curl:   `$ORRERY/v1/batches --json '{"jobs":[{"type":"echo","payload":1},{"type":"echo","payload":2}],"on_success":{"type":"echo","payload":"done"}}'`,
			handle: h.createBatch,
		},
		{
			method: http.MethodPost, path: "/v1/batches/{id}/jobs", operationID: "addToBatch", tag: "batches", permission: access.Submit,
			summary: "Add jobs to a batch",
			doc:     "While it is open, or from a running job of it. The body and the answer are those of POST /v1/jobs/batch.",
			params: append([]param{
				{name: "atomic", kind: "boolean", defaultValue: false, doc: "All jobs or none."},
				{name: "Prefer", in: "header", kind: "string", doc: "return=representation has the jobs in the answer.", example: "return=representation"},
			}, append(fromAttemptParams(), requestIDParam())...),
			body: reflect.TypeFor[[]api.Submission](), bodyTypes: []string{mediaJSON, mediaNDJSON},
			responses: []responseSpec{{status: http.StatusOK, doc: "What became of each job.", body: reflect.TypeFor[api.BatchResult]()}}, errorStatuses: many,
			curl:   `$ORRERY/v1/batches/42/jobs --json '[{"type":"echo","payload":3}]'`,
			handle: h.addToBatch,
		},
		{
			method: http.MethodPost, path: "/v1/batches/{id}/close", operationID: "closeBatch", tag: "batches", permission: access.Submit,
			summary: "Close a batch, so that it ends with the last of its jobs",
			params:  []param{requestIDParam()}, responses: batchResponses(), errorStatuses: refusals,
			curl:   `-X POST $ORRERY/v1/batches/42/close`,
			handle: h.closeBatch,
		},
		{
			method: http.MethodPost, path: "/v1/batches/{id}/cancel", operationID: "cancelBatch", tag: "batches", permission: access.Submit,
			summary: "Cancel what has not ended of a batch, nested batches included",
			doc:     "The leader cancels the jobs, many at a time; when the last one has ended the batch is cancelled, and on_failure and on_complete are made.",
			params:  []param{requestIDParam()}, body: reflect.TypeFor[api.ReasonRequest](), bodyOptional: true, responses: batchResponses(), errorStatuses: refusals,
			curl:   `$ORRERY/v1/batches/42/cancel --json '{"reason":"wrong file"}'`,
			handle: h.cancelBatch,
		},
		{
			method: http.MethodDelete, path: "/v1/batches/{id}", operationID: "deleteBatch", tag: "batches", permission: access.Operate,
			summary:   "Forget a batch that has ended",
			doc:       "Its jobs stay for as long as they are kept. Batches are forgotten by themselves when the jobs that ended as theirs did would be.",
			params:    []param{requestIDParam()},
			responses: []responseSpec{{status: http.StatusNoContent, doc: "It is gone."}}, errorStatuses: refusals,
			curl:   `-X DELETE $ORRERY/v1/batches/42`,
			handle: h.deleteBatch,
		},
	}
}

// parseFromAttempt reads which attempt adds to a batch, nil when that is not said.
func parseFromAttempt(q *query) *command.Attempt {
	at := &command.Attempt{Job: job.ID(q.integer("from", 0, 1, 1<<62)), Fence: job.Fence(q.integer("fence", 0, 1, 1<<62))} //nolint:gosec // not negative
	switch {
	case at.Job != 0:
		return at
	case at.Fence != 0:
		q.fail("invalid_value", "fence", "goes with from, the job that it belongs to")
	}
	return nil
}

func (h *batchHandler) createBatch(w *response, r *http.Request, q *query) error {
	from := parseFromAttempt(q)
	if err := q.err(); err != nil {
		return err
	}
	if _, err := negotiate(r, mediaJSON); err != nil {
		return err
	}
	if r.Header.Get("Idempotency-Key") != "" {
		return errInvalidHeader("Idempotency-Key", "is for one job; send Orrery-Request-Id to make a batch once")
	}
	b, err := w.readJSON(r, maxAtomicBody, mediaJSON)
	if err != nil {
		return err
	}
	defer putBuffer(b)
	c, err := h.decodeBatch(r.Context(), w, b.Bytes(), job.TimeOf(time.Now()))
	if err != nil && (c == nil || !h.backend.alreadyRecorded(w, r, 0, "")) {
		return err
	}
	c.Caller = from
	res, err := h.backend.proposeCommand(w, r, c)
	if err != nil {
		return err
	}
	row, err := h.findBatch(r.Context(), w, res.Job)
	if err != nil {
		return err
	}
	w.Header().Set("Location", w.namespacedURL("/v1/batches/"+res.Job.String()))
	answer := &api.CreatedBatch{Batch: *batchView(row), JobIDs: res.Jobs}
	if answer.JobIDs == nil {
		answer.JobIDs = []job.ID{}
	}
	return w.writeJSON(http.StatusCreated, answer)
}

// decodeBatch reads what a user says of a batch. What it returns shares no memory with raw.
// When all that is wrong is that a job comes too late, it returns the command and an error.
func (h *batchHandler) decodeBatch(ctx context.Context, w *response, raw []byte, now job.Time) (*command.CreateBatch, error) {
	var d decoder
	c := &command.CreateBatch{}
	var inner, late error
	d.object(fieldPath{}, raw, batchFields, func(n int, value []byte) {
		p := fieldAt("", batchFields[n])
		var err error
		switch s := &c.Spec; p.name {
		case "description":
			s.Description = d.string(p, value)
		case "tags":
			s.Tags = d.strings(p, value, job.MaxTags)
		case "metadata":
			s.Metadata = d.labels(p, value)
		case "parent":
			s.Parent = job.ID(d.integer(p, value, 1, 1<<62))
		case "open":
			c.Open = d.boolean(p, value)
		case "jobs":
			c.Jobs, late, err = h.decodeBatchJobs(ctx, w, &d, p, value, now)
		case "on_success":
			s.OnSuccess, err = h.decodeCallback(w, p, value)
		case "on_failure":
			s.OnFailure, err = h.decodeCallback(w, p, value)
		case "on_complete":
			s.OnComplete, err = h.decodeCallback(w, p, value)
		}
		if err = mergeFieldErrors(&d, err); err != nil && inner == nil {
			inner = err
		}
	})
	if inner != nil {
		return nil, inner
	}
	if len(d.fieldErrors) == 0 {
		for _, f := range c.Spec.Validate() {
			d.addError("invalid_value", f)
		}
	}
	if err := d.err(); err != nil {
		return nil, err
	}
	submits := make([]*command.Submit, len(c.Jobs))
	for i := range c.Jobs {
		submits[i] = &c.Jobs[i]
	}
	if err := checkDependencyCount(submits); err != nil {
		return nil, err
	}
	// Mark completed dependencies, which do not count toward related_jobs.
	states := map[job.ID]job.State{}
	for _, s := range submits {
		if h.submissions.resolveDependencies(ctx, w, fieldPath{}, s, states) != nil {
			break // apply checks the rest, and reports a missing dependency
		}
	}
	return c, late
}

// decodeCallback reads a job that the end of a batch makes.
func (h *batchHandler) decodeCallback(w *response, p fieldPath, raw []byte) (*job.Template, error) {
	t, err := decodeTemplate(p, raw)
	t.Normalize()
	if err == nil {
		err = h.submissions.admitTemplate(w, &t, p)
	}
	return &t, err
}

// decodeBatchJobs reads the jobs of a batch. late says what is wrong with those that are good but
// for the time.
func (h *batchHandler) decodeBatchJobs(ctx context.Context, w *response, d *decoder, p fieldPath, raw []byte, now job.Time) (jobs []command.Submit, late, err error) {
	expanded := h.submissions.newExpansionBudget(ctx, w, "jobs", maxAtomicBody)
	var stopped error
	d.array(p, raw, "jobs", job.MaxBatch, func(p fieldPath, raw []byte) {
		// Each job may evaluate a schema and expressions.
		if stopped = cmp.Or(stopped, ctx.Err()); stopped != nil {
			return
		}
		var c *command.Submit
		s, wrong := decodeSubmission(p, raw)
		if wrong == nil && s.spec.Batch != 0 {
			wrong = errInvalidFields("invalid_value", []job.FieldError{{Pointer: fieldAt(p.String(), "batch").String(), Detail: "has no place here: the job belongs to the batch that is made"}})
		}
		if wrong == nil {
			c, wrong = h.submissions.admitSubmission(w, s, p, now)
		}
		if stopped = expanded.addJob(c, wrong); stopped != nil {
			return
		}
		switch {
		case wrong == nil:
		case c != nil:
			late = wrong
		default:
			if wrong = mergeFieldErrors(d, wrong); wrong != nil && err == nil {
				err = wrong
			}
			return
		}
		jobs = append(jobs, *c)
	})
	return jobs, late, cmp.Or(stopped, err)
}

func (h *batchHandler) addToBatch(w *response, r *http.Request, q *query) error {
	id, err := pathBatchID(r)
	if err != nil {
		return err
	}
	return h.submissions.submitBulk(w, r, q, batchTarget{batch: id, from: parseFromAttempt(q)})
}

func (h *batchHandler) closeBatch(w *response, r *http.Request, _ *query) error {
	id, err := pathBatchID(r)
	if err == nil {
		err = w.requireEmptyBody(r)
	}
	if err != nil {
		return err
	}
	return h.updateBatch(w, r, id, &command.CloseBatch{Batch: id})
}

func (h *batchHandler) cancelBatch(w *response, r *http.Request, _ *query) error {
	id, err := pathBatchID(r)
	if err != nil {
		return err
	}
	reason, err := w.readReason(r)
	if err != nil {
		return err
	}
	return h.updateBatch(w, r, id, &command.CancelBatch{Batch: id, Reason: reason})
}

func (h *batchHandler) deleteBatch(w *response, r *http.Request, _ *query) error {
	id, err := pathBatchID(r)
	if err == nil {
		err = w.requireEmptyBody(r)
	}
	if err != nil {
		return err
	}
	res, err := h.backend.proposeCommand(w, r, &command.DeleteBatches{Batches: []job.ID{id}})
	if err != nil {
		return err
	}
	if res.Count == 0 {
		b, err := h.findBatch(r.Context(), w, id)
		if err != nil {
			return err
		}
		return job.Errorf(job.Conflict, "batch_not_ended", "batch %d is %s, and %s of its jobs have not ended", id, b.State, strconv.FormatInt(b.Unfinished(), 10)).
			WithHint("wait for its end, or cancel it first")
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}
