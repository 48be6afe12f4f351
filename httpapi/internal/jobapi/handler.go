package jobapi

import (
	"context"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// Scheduler is the part of the scheduler that this package uses.
type Scheduler interface {
	// Explain returns the reasons why a job is not being dispatched.
	Explain(ctx context.Context, id job.ID) ([]scheduler.WaitReason, error)
}

// Handler serves the routes that read, explain and control existing jobs.
type Handler struct {
	Backend   *backend.Backend
	Machine   *fsm.Machine
	Admitter  *admission.Admitter
	Scheduler Scheduler
	// DiskLow reports whether disk space is low. It may be nil.
	DiskLow func() bool
}

// Resource returns the routes and documentation for jobs.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "jobs", Doc: "Submit, watch and control jobs. " + builtinHandlersDoc,
		Routes: slices.Concat(h.jobRoutes(), h.jobEditRoutes(), h.jobPauseRoutes(), h.explainRoutes(), h.signalRoutes()),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[api.JobFilter](): reflect.TypeFor[jobFilterSchema](),
			reflect.TypeFor[job.Retry]():     reflect.TypeFor[api.RetryPolicy](),

			reflect.TypeFor[job.Unique]():    reflect.TypeFor[api.UniquePolicy](),
			reflect.TypeFor[job.Debounce]():  reflect.TypeFor[api.DebouncePolicy](),
			reflect.TypeFor[job.Collect]():   reflect.TypeFor[api.CollectPolicy](),
			reflect.TypeFor[job.DependsOn](): reflect.TypeFor[submission.Dependencies](),
		},
	}
}

// builtinHandlersDoc summarizes the payloads of the built-in handlers. Keep it consistent with
// docs/reference/builtin-handlers.md.
const builtinHandlersDoc = `The built-in agent handles the following job types. "echo" returns its payload. "sleep" takes {"for":"2s"}. ` +
	`"fail" takes {"message":"…","kind":"…","permanent":true,"snooze":"5s","times":2}, where all fields are optional. ` +
	`"exec" requires the --exec flag and takes {"argv":["sh","-c","…"],"env":{"A":"1"},"dir":"/tmp","stdin":"…","raw":false,` +
	`"timeout":"30s","limits":{"memory":"1GiB"},"files":{"in.txt":"…"},"outputs":["out/*"]}, where only argv is required. ` +
	"Unknown payload fields fail the job. See /docs/reference/builtin-handlers for details."

func (h *Handler) jobRoutes() []rest.Route {
	actionErrorStatuses := []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed}
	oneJob := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The job.", JSONBodyType: reflect.TypeFor[job.Job]()}}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/jobs", OperationID: "listJobs", Tag: "jobs", Permission: access.View,
			Summary: "List jobs",
			Description: "Returns jobs that match all of the filters, newest first. " +
				"If a filter has several comma-separated values, a job must match at least one value. The tag filter is an exception: a job must have every listed tag.",
			Params: slices.Concat(FilterParams(), []rest.Param{
				{Name: "brief", Kind: "boolean", DefaultValue: false, Doc: "Omit fields that can be large: payloads, results, attempts, steps, pending dependencies and stack traces. The response has previews instead."},
			}, rest.PageParams(), backend.ConsistencyParams()),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A page of jobs. The Link header with rel=next has the URL of the next page.", JSONBodyType: reflect.TypeFor[api.JobList]()}},
			CurlExample:      `"$ORRERY/v1/jobs?state=failed,timed_out&created_after=24h&limit=20"`,
			Handle:           h.listJobs,
		},
		{
			Method: http.MethodGet, Path: "/v1/jobs/{id}", OperationID: "getJob", Tag: "jobs", Permission: access.View,
			Summary: "Get a job",
			Description: "Set the wait parameter to delay the response until the job finishes. To also return when the job changes, set min_index. The response is then sent when the job " +
				"changes at or after that log index, or when it finishes. If the wait times out, the response has the job's current state.",
			Params: slices.Concat([]rest.Param{
				{Name: "wait", Kind: "duration", Doc: "How long to wait, up to 10m. By default, the request does not wait.", Example: "30s"},
				rest.IfNoneMatchParam(),
			}, backend.ConsistencyParams()),
			SuccessResponses: append(slices.Clone(oneJob), rest.NotModifiedResponse()), ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `"$ORRERY/v1/jobs/42?wait=30s"`,
			Handle:      rest.WithPathParam(rest.PathJobID, h.getJob),
		},
		{
			Method: http.MethodPost, Path: "/v1/jobs/{id}/cancel", OperationID: "cancelJob", Tag: "jobs", Permission: access.Submit,
			Summary: "Cancel a job",
			Description: "A waiting job is cancelled immediately. For a running job, cancel_requested is set and the agent is asked to stop it. " +
				"The job becomes cancelled when the agent has stopped it or the grace period has expired.",
			Params:          []rest.Param{jobIfMatchParam(), rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[api.ReasonRequest](), BodyOptional: true,
			SuccessResponses: oneJob, ErrorStatuses: actionErrorStatuses,
			CurlExample: `$ORRERY/v1/jobs/42/cancel --json '{"reason":"no longer needed"}'`,
			Handle:      h.cancelJob,
		},
		{
			Method: http.MethodPost, Path: "/v1/jobs/{id}/retry", OperationID: "retryJob", Tag: "jobs", Permission: access.Submit,
			Summary: "Retry a job",
			Description: "Runs a finished job again, or starts the next attempt of a job that is in backoff. " +
				"A job that has exhausted its attempts gets its full number of attempts again. " +
				"Returns 409 (schedule_mismatch) if the job belongs to a local schedule and the job's type or payload differs from that schedule's template.",
			Params:           []rest.Param{jobIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: oneJob, ErrorStatuses: actionErrorStatuses,
			CurlExample: `-X POST $ORRERY/v1/jobs/42/retry`,
			Handle:      h.jobActionHandler(func(id job.ID, rev uint64) command.Command { return &command.Retry{Job: id, ExpectedRev: rev} }),
		},
		{
			Method: http.MethodPost, Path: "/v1/jobs/{id}/promote", OperationID: "promoteJob", Tag: "jobs", Permission: access.Submit,
			Summary:          "Promote a delayed job to run now",
			Params:           []rest.Param{jobIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: oneJob, ErrorStatuses: actionErrorStatuses,
			CurlExample: `-X POST $ORRERY/v1/jobs/42/promote`,
			Handle:      h.jobActionHandler(func(id job.ID, rev uint64) command.Command { return &command.Promote{Job: id, ExpectedRev: rev} }),
		},
	}
}
