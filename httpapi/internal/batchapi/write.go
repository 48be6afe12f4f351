package batchapi

import (
	"cmp"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jsonscan"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// callerAttemptParams documents the from_job and fence parameters. A running job sends these
// parameters to identify itself when it adds work to a batch.
func callerAttemptParams() []rest.Param {
	return []rest.Param{
		{
			Name: "from_job",
			Kind: "integer",
			Doc:  "The ID of the running job that makes this request. A closed batch accepts new jobs and nested batches only from its own jobs.",
		},
		{
			Name: "fence",
			Kind: "integer",
			Doc:  "The fencing token of the attempt that makes this request. Use it with the from_job parameter. The request is rejected if that attempt is no longer running.",
		},
	}
}

func (h *Handler) batchWriteRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "POST /v1/batches",
			OperationID: "createBatch",
			Permission:  access.Submit,
			Summary:     "Create a batch",
			Description: "Include up to 10,000 jobs and 4 MiB (8 MiB with type defaults applied). You can add more jobs while the batch is open. " +
				"A batch that is not open and has no jobs finishes immediately. Each callback job is created at most once, even if nodes fail or jobs are retried.",
			Params:       callerAttemptParams(),
			MaxBodyBytes: rest.MaxAtomicBodyBytes,
			Status:       http.StatusCreated,
			Returns:      "The batch and its jobs were created. The Location header has the batch's URL.",
			CurlExample:  `$ORRERY/v1/batches --json '{"jobs":[{"type":"echo","payload":1},{"type":"echo","payload":2}],"on_success":{"type":"echo","payload":"done"}}'`,
			Handler:      rest.InOut(h.createBatch),
		},
		{
			Pattern:     "POST /v1/batches/{id}/jobs",
			OperationID: "addToBatch",
			Permission:  access.Submit,
			Summary:     "Add jobs to a batch",
			Description: "The batch must be open, or the request must come from one of its running jobs (see from_job). " +
				"The request body and response are the same as for POST /v1/jobs/batch.",
			Params: append([]rest.Param{
				{Name: "atomic", Kind: "boolean", Doc: "If true, either all jobs are created or none are."},
				{
					Name:    "Prefer",
					In:      "header",
					Doc:     "Send return=representation to include the jobs in the response.",
					Example: "return=representation",
				},
			}, callerAttemptParams()...),
			RequestBodyType:   reflect.TypeFor[[]api.Submission](),
			RequestMediaTypes: []string{rest.MediaJSON, rest.MediaNDJSON},
			SuccessResponses: []rest.ResponseSpec{{
				Status:       http.StatusOK,
				Doc:          "The result for each job.",
				JSONBodyType: reflect.TypeFor[api.BatchResult](),
			}},
			CurlExample: `$ORRERY/v1/batches/42/jobs --json '[{"type":"echo","payload":3}]'`,
			Handler:     rest.Raw(h.addJobsToBatch),
		},
		{
			Pattern:     "POST /v1/batches/{id}/close",
			OperationID: "closeBatch",
			Permission:  access.Submit,
			Summary:     "Close a batch",
			Description: "A closed batch finishes when its last job does. It accepts new jobs only from running jobs that belong to the batch.",
			Returns:     "The batch.",
			CurlExample: `-X POST $ORRERY/v1/batches/42/close`,
			Handler:     rest.Out(h.closeBatch),
		},
		{
			Pattern:     "POST /v1/batches/{id}/cancel",
			OperationID: "cancelBatch",
			Permission:  access.Submit,
			Summary:     "Cancel a batch",
			Description: "Cancels the batch's unfinished jobs and nested batches in the background. When the last job has finished, " +
				"the batch becomes cancelled, and its on_failure and on_complete jobs are created.",
			BodyOptional: true,
			Returns:      "The batch.",
			CurlExample:  `$ORRERY/v1/batches/42/cancel --json '{"reason":"wrong file"}'`,
			Handler:      rest.InOut(h.cancelBatch),
		},
		{
			Pattern:     "DELETE /v1/batches/{id}",
			OperationID: "deleteBatch",
			Permission:  access.Operate,
			Summary:     "Delete a finished batch",
			Description: "The batch's jobs are not deleted and follow their own retention. " +
				"Finished batches are also deleted automatically. Each terminal job state has a retention period. If a batch's jobs finished in different states, the longest of those periods applies to the batch.",
			Returns:     "The batch was deleted.",
			CurlExample: `-X DELETE $ORRERY/v1/batches/42`,
			Handler:     rest.Do(h.deleteBatch),
		},
	}
}

// parseCallerAttempt returns the job attempt that is identified by the from_job and fence
// parameters, or nil if from_job is absent.
func parseCallerAttempt(q *rest.Query) *command.AttemptRef {
	attempt := &command.AttemptRef{Job: job.ID(q.Integer("from_job", 0, 1, 1<<62)), Fence: job.Fence(q.Integer("fence", 0, 1, 1<<62))}
	switch {
	case attempt.Job != 0:
		return attempt
	case attempt.Fence != 0:
		q.AddErrorf("invalid_value", "fence", "requires from_job")
	}
	return nil
}

func (h *Handler) createBatch(x *rest.Exchange, body rest.Body[api.BatchDefinition]) (*api.CreatedBatch, error) {
	caller := parseCallerAttempt(x.Query)
	if err := x.Query.Err(); err != nil {
		return nil, err
	}

	x.Traceparent = h.Tracer.StartGroup(x.Traceparent, "batch", x.Namespace)
	cmd, err := h.decodeBatch(x, body.RawJSON, h.Machine.Now())
	if err == nil {
		cmd.CallerAttempt = caller
	}
	// A decoding error is passed on as a rejection, because the request may be a retry of one that
	// succeeded.
	res, err := h.ProposeChecked(x, 0, cmd, err)
	if err != nil {
		return nil, err
	}

	row, err := h.FindBatch(x, res.Job)
	if err != nil {
		return nil, err
	}
	x.Locate("/v1/batches/"+res.Job.String(), false)
	return &api.CreatedBatch{Batch: *batchView(row), JobIDs: append([]job.ID{}, res.Jobs...)}, nil
}

// decodeBatch decodes and validates a request to create a batch. The result shares no memory with
// raw.
func (h *Handler) decodeBatch(x *rest.Exchange, raw []byte, now job.Time) (*command.CreateBatch, error) {
	var d rest.Decoder
	cmd := &command.CreateBatch{}
	// Validation errors in the jobs and callbacks are merged into d. nestedErr holds the first error of
	// any other kind, such as a missing permission.
	var nestedErr error
	decodeCallback := func(d *rest.Decoder, p rest.FieldPath, value []byte) *model.Template {
		t, err := h.decodeCallbackTemplate(x, p, value)
		nestedErr = cmp.Or(nestedErr, rest.MergeFieldErrors(d, err))
		return t
	}

	spec := &cmd.Spec
	d.Object(rest.FieldPath{}, raw, rest.Fields{
		rest.StringField("description", &spec.Description),
		rest.StringsField("tags", &spec.Tags, job.MaxTags),
		rest.ValueField("metadata", &spec.Metadata, (*rest.Decoder).Labels),
		rest.IntField("parent", &spec.Parent, 1, 1<<62),
		rest.BoolField("open", &cmd.KeepOpen),
		rest.FuncField("jobs", func(d *rest.Decoder, p rest.FieldPath, value []byte) {
			jobs, err := h.decodeBatchJobs(x, d, p, value, now)
			cmd.Jobs = jobs
			nestedErr = cmp.Or(nestedErr, rest.MergeFieldErrors(d, err))
		}),
		rest.ValueField("on_success", &spec.OnSuccess, decodeCallback),
		rest.ValueField("on_failure", &spec.OnFailure, decodeCallback),
		rest.ValueField("on_complete", &spec.OnComplete, decodeCallback),
	})
	if nestedErr != nil {
		return nil, nestedErr
	}
	if len(d.FieldErrors) == 0 {
		d.AddInvalid(rest.FieldPath{}, model.ValidateBatchSpec(&cmd.Spec))
	}
	if err := d.Err(); err != nil {
		return nil, err
	}

	submits := make([]*command.Submit, len(cmd.Jobs))
	for i := range cmd.Jobs {
		submits[i] = &cmd.Jobs[i]
	}
	if err := submitapi.CheckDependencyCount(submits); err != nil {
		return nil, err
	}

	// Mark the dependencies that have already completed, so that those dependencies do not count
	// toward the related_jobs limit.
	states := map[job.ID]job.State{}
	for _, submit := range submits {
		if h.SubmitHandler.ResolveDependencies(x, rest.FieldPath{}, submit, states) != nil {
			break
		}
	}
	return cmd, nil //nolint:nilerr // the state machine checks the dependencies again and reports a missing one
}

// decodeCallbackTemplate decodes the job template of a batch callback and runs the admission checks
// on it.
func (h *Handler) decodeCallbackTemplate(x *rest.Exchange, p rest.FieldPath, raw []byte) (*model.Template, error) {
	template, err := submission.DecodeTemplate(p, raw)
	model.NormalizeSpec(&template.Spec)
	if err == nil && len(template.Without) > 0 && hasWithoutField(raw) { // an older node would not store it
		err = h.CheckWithoutSupported(x.Context())
	}
	if err == nil {
		err = h.SubmitHandler.AdmitTemplate(admission.Callback, x.Principal, x.Namespace, &template, nil, p)
		template.Traceparent = h.SubmitHandler.SampleJob(x, &template.Spec)
	}
	return &template, err
}

// hasWithoutField reports whether a submission has that field itself. A zero delay or an empty ordering key only
// implies it, and every cluster version accepts those.
func hasWithoutField(raw []byte) bool {
	for key := range jsonscan.Members(raw) {
		if string(key) == `"without"` {
			return true
		}
	}
	return false
}

// decodeBatchJobs decodes the jobs of a new batch and runs the admission checks on them. It adds
// validation errors to d, and returns the first error of any other kind. If the request is cancelled or
// exceeds its budget, it skips the remaining jobs and returns that error instead.
func (h *Handler) decodeBatchJobs(x *rest.Exchange, d *rest.Decoder, p rest.FieldPath, raw []byte,
	now job.Time,
) (jobs []command.Submit, err error) {
	budget := h.SubmitHandler.NewExpansionBudget(x, "jobs", rest.MaxAtomicBodyBytes)
	var stopErr error
	d.ForEachElement(p, raw, "jobs", job.MaxBatchJobs, func(p rest.FieldPath, raw []byte) {
		// Check for cancellation before each job. Admitting a job can be slow, because it may
		// evaluate a schema and expressions.
		stopErr = cmp.Or(stopErr, x.Context().Err())
		if stopErr != nil {
			return
		}

		var submit *command.Submit
		decoded, itemErr := submission.Decode(p, raw)
		if itemErr == nil && decoded.Spec.Batch != 0 {
			itemErr = rest.InvalidField("invalid_value", rest.FieldAt(p.String(), "batch").String(),
				"is not allowed here, because the job belongs to the batch being created")
		}
		if itemErr == nil {
			submit, itemErr = h.SubmitHandler.AdmitSubmission(x, decoded, p, now)
		}
		stopErr = budget.ChargeJob(submit, itemErr)
		if stopErr != nil {
			return
		}

		if itemErr != nil {
			err = cmp.Or(err, rest.MergeFieldErrors(d, itemErr))
			return
		}
		jobs = append(jobs, *submit)
	})
	return jobs, cmp.Or(stopErr, err)
}

func (h *Handler) addJobsToBatch(x *rest.Exchange) error {
	return h.SubmitHandler.SubmitBulk(x, submitapi.BatchTarget{BatchID: x.ID, CallerAttempt: parseCallerAttempt(x.Query)})
}

func (h *Handler) closeBatch(x *rest.Exchange) (*api.Batch, error) {
	return backend.Change(h.Backend, x, &command.CloseBatch{Batch: x.ID}, h.getBatch)
}

func (h *Handler) cancelBatch(x *rest.Exchange, body rest.Body[api.ReasonRequest]) (*api.Batch, error) {
	reason, err := body.Reason()
	if err != nil {
		return nil, err
	}
	return backend.Change(h.Backend, x, &command.CancelBatch{Batch: x.ID, Reason: reason}, h.getBatch)
}

func (h *Handler) deleteBatch(x *rest.Exchange) error {
	res, err := h.Propose(x, &command.DeleteBatches{Batches: []job.ID{x.ID}})
	if err != nil {
		return err
	}
	if res.AffectedCount > 0 {
		return nil
	}

	batch, err := h.FindBatch(x, x.ID)
	if err != nil {
		return err
	}
	return job.Errorf(job.Conflict, "batch_not_ended", "cannot delete batch %d because it is %s (unfinished jobs: %d)",
		x.ID, batch.State, batch.Unfinished()).
		WithHint("wait for the batch to finish, or cancel it first")
}
