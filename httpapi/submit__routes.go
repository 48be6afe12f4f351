package httpapi

import (
	"context"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// submitScheduler is the part of the scheduler that this package uses.
type submitScheduler interface {
	// Foresee predicts whether a job with this spec would be dispatched now, and to which agent.
	Foresee(ctx context.Context, namespace string, s *job.Spec) (scheduler.Outlook, error)
}

// submitHandler serves job submissions, and admits jobs for the other handlers that create them.
type submitHandler struct {
	backend   *Backend
	machine   *fsm.Machine
	admitter  *admission.Admitter
	scheduler submitScheduler
	jobs      *jobHandler
}

func (h *submitHandler) submitRoutes() []route {
	key := param{name: "Idempotency-Key", in: "header", kind: "string", doc: "The same as the field idempotency_key."}
	request := requestIDParam()
	return []route{
		{
			method: http.MethodPost, path: "/v1/jobs", operationID: "submitJob", tag: "jobs", permission: access.Submit,
			summary: "Submit a job",
			doc:     "The job is durable when the answer comes. With Prefer: wait=30, or wait=30s, the answer comes when the job has ended, or as it is when that takes longer.",
			params: []param{
				{name: "wait", kind: "duration", doc: "Wait for the end of the job for up to this long, at most 10m.", example: "30s"},
				{name: "Prefer", in: "header", kind: "string", doc: "wait=30 waits for the end of the job for up to 30 seconds.", example: "wait=30"},
				key, request,
				{name: "traceparent", in: "header", kind: "string", doc: "W3C trace context, kept with the job and given to the handler."},
			},
			body: reflect.TypeFor[api.Submission](),
			responses: append([]responseSpec{
				{status: http.StatusCreated, doc: "The job was recorded. Location says where it is.", body: reflect.TypeFor[job.Job]()},
			}, joinedResponses()...),
			errorStatuses: []int{http.StatusConflict, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusGatewayTimeout},
			curl:          `$ORRERY/v1/jobs -H 'Prefer: wait=30' --json '{"type":"echo","payload":{"hello":"world"}}'`,
			handle:        h.submitJob,
		},
		{
			method: http.MethodPost, path: "/v1/jobs/batch", operationID: "submitBatch", tag: "jobs", permission: access.Submit,
			summary: "Submit many jobs",
			doc:     "Send up to 10,000 jobs and 16 MiB, as an array or as NDJSON. Each job is accepted or rejected independently, and the response lists the results in request order. With atomic=true the limit is 4 MiB, and one rejected job rejects them all. With type defaults applied, the jobs may take twice these sizes. The whole request is rejected with 413 if its schemas, key expressions and selectors exceed the work limit of a request.",
			params: []param{
				{name: "atomic", kind: "boolean", defaultValue: false, doc: "All jobs or none."},
				{name: "Prefer", in: "header", kind: "string", doc: "return=representation has the jobs in the answer.", example: "return=representation"},
				request,
			},
			body: reflect.TypeFor[[]api.Submission](), bodyTypes: []string{mediaJSON, mediaNDJSON},
			responses: []responseSpec{{status: http.StatusOK, doc: "What became of each job.", body: reflect.TypeFor[api.BatchResult](), media: map[string]string{
				job.RowsMediaType: "Only the jobs, as the Go client reads them: when Accept lists this type first and JSON after it, Prefer asks for the jobs, and each submission has made a new one.",
			}}},
			errorStatuses: []int{http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType, http.StatusUnprocessableEntity, http.StatusTooManyRequests, http.StatusGatewayTimeout},
			curl:          `$ORRERY/v1/jobs/batch --json '[{"type":"echo","payload":1},{"type":"echo","payload":2}]'`,
			handle:        h.submitBatch,
		},
	}
}

// joinedHeader says in an answer how a submission became a part of a job that was there.
const joinedHeader = "Orrery-Joined"

// joinedResponses document the answers of a submission that found a job.
func joinedResponses() []responseSpec {
	return []responseSpec{{
		status: http.StatusOK, body: reflect.TypeFor[job.Job](),
		doc: "No new job was made: Content-Location says where the one is that the submission has found. " + joinedHeader + " says how: " +
			"returned (it is unique), replaced, debounced or collected; without it the idempotency key was used before, with the same body.",
	}}
}

func (h *submitHandler) dryRunRoutes() []route {
	return []route{{
		method: http.MethodPost, path: "/v1/explain", operationID: "explainSubmission", tag: "jobs", permission: access.View,
		summary: "Say what would become of a submission",
		doc: "The body is that of POST /v1/jobs, and nothing is recorded. Any node answers, by what the leader knows at the moment. " +
			"A submission that would be refused is a success here: problem has all its faults.",
		params: append([]param{
			{name: "Idempotency-Key", in: "header", kind: "string", doc: "The same as the field idempotency_key."},
		}, consistencyParams()...),
		body:          reflect.TypeFor[api.Submission](),
		responses:     []responseSpec{{status: http.StatusOK, doc: "In sentences.", body: reflect.TypeFor[api.SubmissionDryRun]()}},
		errorStatuses: []int{http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType},
		curl:          `$ORRERY/v1/explain --json '{"type":"echo","payload":{"hello":"world"}}'`,
		handle:        h.explainSubmission,
	}}
}

// routes returns the submission routes, which are part of the jobs resource.
func (h *submitHandler) routes() []route { return append(h.submitRoutes(), h.dryRunRoutes()...) }
