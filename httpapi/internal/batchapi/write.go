package batchapi

import (
	"cmp"
	"context"
	"net/http"
	"reflect"
	"strconv"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// batchRequestFieldNames lists the fields of a request to create a batch.
var batchRequestFieldNames = []string{"description", "tags", "metadata", "parent", "open", "jobs", "on_success", "on_failure", "on_complete"}

// callerAttemptParams documents the from_job and fence parameters. A running job sends these
// parameters to identify itself when it adds work to a batch.
func callerAttemptParams() []rest.Param {
	return []rest.Param{
		{Name: "from_job", Kind: "integer", Doc: "The ID of the running job that makes this request. A closed batch accepts new jobs and nested batches only from its own jobs."},
		{Name: "fence", Kind: "integer", Doc: "The fencing token of the attempt that makes this request. Use it with the from_job parameter. The request is rejected if that attempt is no longer running."},
	}
}

func (h *Handler) batchWriteRoutes() []rest.Route {
	errorStatuses := []int{http.StatusNotFound, http.StatusConflict}
	submitErrorStatuses := []int{http.StatusNotFound, http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusGatewayTimeout}
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/batches", OperationID: "createBatch", Tag: "batches", Permission: access.Submit,
			Summary: "Create a batch",
			Description: "Include up to 10,000 jobs and 4 MiB (8 MiB with type defaults applied). You can add more jobs while the batch is open. " +
				"A batch that is not open and has no jobs finishes immediately. Each callback job is created at most once, even if nodes fail or jobs are retried.",
			Params:           append(callerAttemptParams(), rest.RequestIDParam()),
			RequestBodyType:  reflect.TypeFor[api.BatchDefinition](),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusCreated, Doc: "The batch and its jobs were created. The Location header has the batch's URL.", JSONBodyType: reflect.TypeFor[api.CreatedBatch]()}}, ErrorStatuses: submitErrorStatuses,
			CurlExample: `$ORRERY/v1/batches --json '{"jobs":[{"type":"echo","payload":1},{"type":"echo","payload":2}],"on_success":{"type":"echo","payload":"done"}}'`,
			Handle:      h.createBatch,
		},
		{
			Method: http.MethodPost, Path: "/v1/batches/{id}/jobs", OperationID: "addToBatch", Tag: "batches", Permission: access.Submit,
			Summary: "Add jobs to a batch",
			Description: "The batch must be open, or the request must come from one of its running jobs (see from_job). " +
				"The request body and response are the same as for POST /v1/jobs/batch.",
			Params: append([]rest.Param{
				{Name: "atomic", Kind: "boolean", DefaultValue: false, Doc: "If true, either all jobs are created or none are."},
				{Name: "Prefer", In: "header", Kind: "string", Doc: "Send return=representation to include the jobs in the response.", Example: "return=representation"},
			}, append(callerAttemptParams(), rest.RequestIDParam())...),
			RequestBodyType: reflect.TypeFor[[]api.Submission](), RequestMediaTypes: []string{rest.MediaJSON, rest.MediaNDJSON},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The result for each job.", JSONBodyType: reflect.TypeFor[api.BatchResult]()}}, ErrorStatuses: submitErrorStatuses,
			CurlExample: `$ORRERY/v1/batches/42/jobs --json '[{"type":"echo","payload":3}]'`,
			Handle:      rest.WithPathParam(pathBatchID, h.addJobsToBatch),
		},
		{
			Method: http.MethodPost, Path: "/v1/batches/{id}/close", OperationID: "closeBatch", Tag: "batches", Permission: access.Submit,
			Summary:     "Close a batch",
			Description: "A closed batch finishes when its last job does. It accepts new jobs only from running jobs that belong to the batch.",
			Params:      []rest.Param{rest.RequestIDParam()}, SuccessResponses: batchResponseSpecs(), ErrorStatuses: errorStatuses,
			CurlExample: `-X POST $ORRERY/v1/batches/42/close`,
			Handle:      h.closeBatch,
		},
		{
			Method: http.MethodPost, Path: "/v1/batches/{id}/cancel", OperationID: "cancelBatch", Tag: "batches", Permission: access.Submit,
			Summary: "Cancel a batch",
			Description: "Cancels the batch's unfinished jobs and nested batches in the background. When the last job has finished, " +
				"the batch becomes cancelled, and its on_failure and on_complete jobs are created.",
			Params: []rest.Param{rest.RequestIDParam()}, RequestBodyType: reflect.TypeFor[api.ReasonRequest](), BodyOptional: true, SuccessResponses: batchResponseSpecs(), ErrorStatuses: errorStatuses,
			CurlExample: `$ORRERY/v1/batches/42/cancel --json '{"reason":"wrong file"}'`,
			Handle:      rest.WithPathParam(pathBatchID, h.cancelBatch),
		},
		{
			Method: http.MethodDelete, Path: "/v1/batches/{id}", OperationID: "deleteBatch", Tag: "batches", Permission: access.Operate,
			Summary: "Delete a finished batch",
			Description: "The batch's jobs are not deleted and follow their own retention. " +
				"Finished batches are also deleted automatically. Each terminal job state has a retention period. If a batch's jobs finished in different states, the longest of those periods applies to the batch.",
			Params:           []rest.Param{rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The batch was deleted."}}, ErrorStatuses: errorStatuses,
			CurlExample: `-X DELETE $ORRERY/v1/batches/42`,
			Handle:      h.deleteBatch,
		},
	}
}

// parseCallerAttempt returns the job attempt that is identified by the from_job and fence
// parameters, or nil if from_job is absent.
func parseCallerAttempt(q *rest.Query) *command.AttemptRef {
	at := &command.AttemptRef{Job: job.ID(q.Integer("from_job", 0, 1, 1<<62)), Fence: job.Fence(q.Integer("fence", 0, 1, 1<<62))} //nolint:gosec // not negative
	switch {
	case at.Job != 0:
		return at
	case at.Fence != 0:
		q.AddErrorf("invalid_value", "fence", "requires from_job")
	}
	return nil
}

func (h *Handler) createBatch(response *rest.Response, r *http.Request, q *rest.Query) error {
	from := parseCallerAttempt(q)
	if err := q.Err(); err != nil {
		return err
	}
	if _, err := rest.NegotiateMediaType(r, rest.MediaJSON); err != nil {
		return err
	}
	b, err := response.ReadJSONBody(r, rest.MaxAtomicBodyBytes, rest.MediaJSON)
	if err != nil {
		return err
	}
	defer rest.PutBuffer(b)
	response.Traceparent = h.Backend.Tracer.StartGroup(response.Traceparent, "batch", response.Namespace)
	c, err := h.decodeBatch(r.Context(), response, b.Bytes(), h.Machine.Now())
	if err == nil {
		c.CallerAttempt = from
	}
	res, err := h.Backend.ProposeChecked(response, r, 0, c, err)
	if err != nil {
		return err
	}
	row, err := h.FindBatch(r.Context(), response, res.Job)
	if err != nil {
		return err
	}
	response.Header().Set("Location", response.NamespacedURL("/v1/batches/"+res.Job.String()))
	resp := &api.CreatedBatch{Batch: *batchView(row), JobIDs: res.Jobs}
	if resp.JobIDs == nil {
		resp.JobIDs = []job.ID{}
	}
	return response.WriteJSON(http.StatusCreated, resp)
}

// decodeBatch decodes and validates a request to create a batch. The result shares no memory with
// raw.
func (h *Handler) decodeBatch(ctx context.Context, r *rest.Response, raw []byte, now job.Time) (*command.CreateBatch, error) {
	var d rest.Decoder
	c := &command.CreateBatch{}
	var inner error
	d.ForEachFieldIndex(rest.FieldPath{}, raw, batchRequestFieldNames, func(n int, value []byte) {
		p := rest.FieldAt("", batchRequestFieldNames[n])
		var err error
		switch s := &c.Spec; p.Name {
		case "description":
			s.Description = d.String(p, value)
		case "tags":
			s.Tags = d.Strings(p, value, job.MaxTags)
		case "metadata":
			s.Metadata = d.Labels(p, value)
		case "parent":
			s.Parent = job.ID(d.Integer(p, value, 1, 1<<62))
		case "open":
			c.KeepOpen = d.Boolean(p, value)
		case "jobs":
			c.Jobs, err = h.decodeBatchJobs(ctx, r, &d, p, value, now)
		case "on_success":
			s.OnSuccess, err = h.decodeCallbackTemplate(r, p, value)
		case "on_failure":
			s.OnFailure, err = h.decodeCallbackTemplate(r, p, value)
		case "on_complete":
			s.OnComplete, err = h.decodeCallbackTemplate(r, p, value)
		}
		if err = rest.MergeFieldErrors(&d, err); err != nil && inner == nil {
			inner = err
		}
	})
	if inner != nil {
		return nil, inner
	}
	if len(d.FieldErrors) == 0 {
		for _, f := range model.ValidateBatchSpec(&c.Spec) {
			d.AddError("invalid_value", f)
		}
	}
	if err := d.Err(); err != nil {
		return nil, err
	}
	submits := make([]*command.Submit, len(c.Jobs))
	for i := range c.Jobs {
		submits[i] = &c.Jobs[i]
	}
	if err := submitapi.CheckDependencyCount(submits); err != nil {
		return nil, err
	}
	// Mark the dependencies that have already completed, so that those dependencies do not count
	// toward the related_jobs limit.
	states := map[job.ID]job.State{}
	for _, s := range submits {
		if h.SubmitHandler.ResolveDependencies(ctx, r, rest.FieldPath{}, s, states) != nil {
			break
		}
	}
	return c, nil //nolint:nilerr // the state machine checks the dependencies again and reports a missing one
}

// decodeCallbackTemplate decodes the job template of a batch callback and runs the admission checks
// on it.
func (h *Handler) decodeCallbackTemplate(r *rest.Response, p rest.FieldPath, raw []byte) (*model.Template, error) {
	t, err := submission.DecodeTemplate(p, raw)
	model.NormalizeSpec(&t.Spec)
	if err == nil {
		err = h.SubmitHandler.AdmitTemplate(r.Principal, r.Namespace, &t, nil, p)
		t.Traceparent = h.SubmitHandler.SampleJob(r, &t.Spec)
	}
	return &t, err
}

// decodeBatchJobs decodes the jobs of a new batch and runs the admission checks on them.
func (h *Handler) decodeBatchJobs(ctx context.Context, r *rest.Response, d *rest.Decoder, p rest.FieldPath, raw []byte, now job.Time) (jobs []command.Submit, err error) {
	budget := h.SubmitHandler.NewExpansionBudget(ctx, r, "jobs", rest.MaxAtomicBodyBytes)
	var stopErr error
	d.ForEachElement(p, raw, "jobs", job.MaxBatchJobs, func(p rest.FieldPath, raw []byte) {
		// Check for cancellation before each job. Admitting a job can be slow, because it may
		// evaluate a schema and expressions.
		if stopErr = cmp.Or(stopErr, ctx.Err()); stopErr != nil {
			return
		}
		var c *command.Submit
		s, itemErr := submission.Decode(p, raw)
		if itemErr == nil && s.Spec.Batch != 0 {
			itemErr = rest.InvalidField("invalid_value", rest.FieldAt(p.String(), "batch").String(), "is not allowed here, because the job belongs to the batch being created")
		}
		if itemErr == nil {
			c, itemErr = h.SubmitHandler.AdmitSubmission(r, s, p, now)
		}
		if stopErr = budget.ChargeJob(c, itemErr); stopErr != nil {
			return
		}
		if itemErr != nil {
			if itemErr = rest.MergeFieldErrors(d, itemErr); itemErr != nil && err == nil {
				err = itemErr
			}
			return
		}
		jobs = append(jobs, *c)
	})
	return jobs, cmp.Or(stopErr, err)
}

func (h *Handler) addJobsToBatch(response *rest.Response, r *http.Request, q *rest.Query, id job.ID) error {
	return h.SubmitHandler.SubmitBulk(response, r, q, submitapi.BatchTarget{BatchID: id, CallerAttempt: parseCallerAttempt(q)})
}

func (h *Handler) closeBatch(response *rest.Response, r *http.Request, _ *rest.Query) error {
	id, err := pathBatchID(r)
	if err == nil {
		err = response.RequireEmptyBody(r)
	}
	if err != nil {
		return err
	}
	return h.proposeAndWriteBatch(response, r, id, &command.CloseBatch{Batch: id})
}

func (h *Handler) cancelBatch(response *rest.Response, r *http.Request, _ *rest.Query, id job.ID) error {
	reason, err := response.ReadReasonBody(r)
	if err != nil {
		return err
	}
	return h.proposeAndWriteBatch(response, r, id, &command.CancelBatch{Batch: id, Reason: reason})
}

func (h *Handler) deleteBatch(response *rest.Response, r *http.Request, _ *rest.Query) error {
	id, err := pathBatchID(r)
	if err == nil {
		err = response.RequireEmptyBody(r)
	}
	if err != nil {
		return err
	}
	res, err := h.Backend.ProposeCommand(response, r, &command.DeleteBatches{Batches: []job.ID{id}})
	if err != nil {
		return err
	}
	if res.AffectedCount == 0 {
		b, err := h.FindBatch(r.Context(), response, id)
		if err != nil {
			return err
		}
		return job.Errorf(job.Conflict, "batch_not_ended", "cannot delete batch %d because it is %s (unfinished jobs: %s)", id, b.State, strconv.FormatInt(b.Unfinished(), 10)).
			WithHint("wait for the batch to finish, or cancel it first")
	}
	response.WriteHeader(http.StatusNoContent)
	return nil
}
