package submitapi

import (
	"context"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// Scheduler is the part of the scheduler that this package uses.
type Scheduler interface {
	// DryRun predicts whether a job with this spec would be dispatched now, and to which agent.
	DryRun(ctx context.Context, namespace string, s *model.Spec) (scheduler.DryRunResult, error)
}

// Handler serves job submissions. Other handlers that create jobs also use it to run the admission
// checks.
type Handler struct {
	*backend.Backend
	Admitter   *admission.Admitter
	Scheduler  Scheduler
	JobHandler *jobapi.Handler
}

// Routes returns the submission routes, which are part of the jobs resource.
func (h *Handler) Routes() []rest.Route {
	idempotencyKey := rest.Param{
		Name: "Idempotency-Key",
		In:   "header",
		Doc:  "An alternative to the idempotency_key field. If you set both, they must be equal.",
	}

	return []rest.Route{
		{
			Pattern:     "POST /v1/jobs",
			OperationID: "submitJob",
			Permission:  access.Submit,
			Summary:     "Submit a job",
			Description: "The job is stored durably before the response is sent. To wait for the result, send Prefer: wait=30 or set wait=30s. " +
				"The response is then sent when the job finishes. If the wait times out, the response has the job's current state.",
			Params: []rest.Param{
				rest.WaitParam,
				{Name: "Prefer", In: "header", Doc: "Send wait=N to wait up to N seconds for the job to finish. The wait parameter takes precedence. Send omit-payload to leave the payload field out of a newly created job, unless the job uses collect.", Example: "wait=30"},
				idempotencyKey,
				{Name: "traceparent", In: "header", Doc: "The W3C trace context, which is stored with the job and passed to the handler."},
			},
			RequestBodyType: reflect.TypeFor[api.Submission](),
			SuccessResponses: []rest.ResponseSpec{
				{
					Status:       http.StatusOK,
					JSONBodyType: reflect.TypeFor[*model.Job](),
					Doc:          "The submission matched an existing job, whose URL is in the Content-Location header. The Orrery-Deduplication header has one of these values: `returned` (for a unique job), `replaced`, `debounced` or `collected`. If that header is absent, the idempotency key was already used with the same body.",
				},
				{
					Status:       http.StatusCreated,
					JSONBodyType: reflect.TypeFor[*model.Job](),
					Doc:          "The job was created. The Location header has its URL.",
					DocsByMediaType: map[string]string{
						jobcodec.MediaType: "The job in the binary format that the Go client uses. Returned only if the Accept header lists this media type before JSON.",
					},
				},
			},
			CurlExample: `$ORRERY/v1/jobs -H 'Prefer: wait=30' --json '{"type":"echo","payload":{"hello":"world"}}'`,
			Handler:     rest.Raw(h.serveSubmission),
		},
		{
			Pattern:     "POST /v1/jobs/batch",
			OperationID: "submitBatch",
			Permission:  access.Submit,
			Summary:     "Submit jobs in bulk",
			Description: "Send up to 10,000 jobs and 16 MiB, as an array or as NDJSON. Each job is accepted or rejected independently, and the response lists the results in request order. With atomic=true the limit is 4 MiB, and one rejected job rejects them all. Job type defaults may increase the total size to at most twice the size limit. The whole request is rejected with 413 if its schemas, key expressions and selectors are too expensive to evaluate.",
			Params: []rest.Param{
				{Name: "atomic", Kind: "boolean", Doc: "If true, either all jobs are created or none are."},
				{
					Name:    "Prefer",
					In:      "header",
					Doc:     "Send return=representation to include the jobs in the response. In a non-atomic request, add omit-payload to leave the payload field out of newly created jobs that do not use collect.",
					Example: "return=representation",
				},
			},
			RequestBodyType:   reflect.TypeFor[[]api.Submission](),
			RequestMediaTypes: []string{rest.MediaJSON, rest.MediaNDJSON},
			SuccessResponses: []rest.ResponseSpec{{
				Status:       http.StatusOK,
				Doc:          "The result for each job.",
				JSONBodyType: reflect.TypeFor[api.BatchResult](),
				DocsByMediaType: map[string]string{
					jobcodec.MediaType: "The jobs in the binary format that the Go client uses. Returned only if the Accept header lists this media type before JSON, " +
						"the Prefer header is return=representation, and every submission created a new job.",
				},
			}},
			CurlExample: `$ORRERY/v1/jobs/batch --json '[{"type":"echo","payload":1},{"type":"echo","payload":2}]'`,
			Handler:     rest.Raw(h.submitBulkWithoutBatch),
		},
		{
			Pattern:     "POST /v1/explain",
			OperationID: "explainSubmission",
			Permission:  access.View,
			Summary:     "Dry-run a job submission",
			Description: "Takes the same body as POST /v1/jobs and predicts the outcome from the leader's current state, without storing anything. " +
				"You can send the request to any node. If the submission would be rejected, the response is still 200, and the problem field has the errors.",
			Params:          []rest.Param{idempotencyKey},
			RequestBodyType: reflect.TypeFor[api.Submission](),
			Returns:         "The predicted outcome, with reasons and suggestions.",
			CurlExample:     `$ORRERY/v1/explain --json '{"type":"echo","payload":{"hello":"world"}}'`,
			Handler:         rest.Out(h.explainSubmission),
		},
	}
}

// DedupOutcomeHeader is the response header that reports how a submission was merged into an
// existing job.
const DedupOutcomeHeader = "Orrery-Deduplication"
