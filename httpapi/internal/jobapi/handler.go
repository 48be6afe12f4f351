package jobapi

import (
	"context"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/health"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Scheduler is the part of the scheduler that this package uses.
type Scheduler interface {
	// Explain returns the reasons why a job is not being dispatched.
	Explain(ctx context.Context, id job.ID) ([]scheduler.WaitReason, error)
}

// Handler serves the routes that read, explain and control existing jobs.
type Handler struct {
	*backend.Backend
	Admitter    *admission.Admitter
	Scheduler   Scheduler
	Definitions *runs.DefinitionCache
	// DiskLow reports whether disk space is low. It may be nil.
	DiskLow func() bool

	hangs health.HangFinder
}

// Resource returns the routes and documentation for jobs.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "jobs",
		Doc: "Submit, watch and control jobs. " + builtinHandlersDoc,
		Routes: slices.Concat(
			h.jobRoutes(), h.retryRoutes(), h.jobEditRoutes(), h.jobPauseRoutes(),
			h.explainRoutes(), h.signalRoutes(), h.stepRoutes(),
		),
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
	`"timeout":"30s","limits":{"memory":"1GiB"},"files":{"in.txt":"…"},"outputs":["out/*"],"image":"debian:12"}, where only argv is required. ` +
	"Unknown payload fields fail the job. See /docs/reference/builtin-handlers for details."

func (h *Handler) jobRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/jobs",
			OperationID: "listJobs",
			Permission:  access.View,
			Summary:     "List jobs",
			Description: "Returns jobs that match all of the filters, newest first. " +
				"If a filter has several comma-separated values, a job must match at least one value. The tag filter is an exception: a job must have every listed tag.",
			Params: append([]rest.Param{{
				Name: "brief",
				Kind: "boolean",
				Doc:  "Omit fields that can be large: payloads, results, earlier attempts, errors of attempts, details of steps, pending dependencies and stack traces. The response has previews instead.",
			}}, FilterParams()...),
			Paged: true,
			SuccessResponses: []rest.ResponseSpec{{
				Status:          http.StatusOK,
				Doc:             "A page of jobs. The Link header with rel=next has the URL of the next page.",
				JSONBodyType:    reflect.TypeFor[*api.JobList](),
				DocsByMediaType: map[string]string{jobcodec.PageMediaType: "The page in the binary format that the Go client uses."},
			}},
			CurlExample: `"$ORRERY/v1/jobs?state=failed,timed_out&created_after=24h&limit=20"`,
			Handler:     rest.Raw(h.writeJobList),
		},
		{
			Pattern:     "GET /v1/jobs/{id}",
			OperationID: "getJob",
			Permission:  access.View,
			Summary:     "Get a job",
			Description: "Set the wait parameter to delay the response until the job finishes. To also return when the job changes, set min_index. The response is then sent when the job " +
				"changes at or after that log index, or when it finishes. If the wait times out, the response has the job's current state.",
			Params:       []rest.Param{rest.WaitParam},
			Cacheable:    true,
			PollsByIndex: true,
			Returns:      "The job.",
			CurlExample:  `"$ORRERY/v1/jobs/42?wait=30s"`,
			Handler:      rest.Out(h.getJob),
		},
		{
			Pattern:     "POST /v1/jobs/{id}/cancel",
			OperationID: "cancelJob",
			Permission:  access.Submit,
			Summary:     "Cancel a job",
			Description: "A waiting job is cancelled immediately. For a running job, cancel_requested is set and the agent is asked to stop it. " +
				"The job becomes cancelled when the agent has stopped it or the grace period has expired. Its unfinished descendants are then cancelled too. " +
				"If the handler allows cleanup, steps.cleanup.until is set instead, and the job first runs its cleanup steps. " +
				"A job in a saga block finishes its running steps and rolls back first, unless force is set.",
			Revision:     h.revision,
			BodyOptional: true,
			Returns:      "The job.",
			CurlExample:  `$ORRERY/v1/jobs/42/cancel --json '{"reason":"no longer needed"}'`,
			Handler:      rest.InOut(h.cancelJob),
		},
		{
			Pattern:     "POST /v1/jobs/{id}/promote",
			OperationID: "promoteJob",
			Permission:  access.Submit,
			Summary:     "Promote a delayed job to run now",
			Description: "If the job awaits its turn, this overrides the overlap policy of its schedule.",
			Revision:    h.revision,
			Returns:     "The job.",
			CurlExample: `-X POST $ORRERY/v1/jobs/42/promote`,
			Handler:     rest.Out(h.promoteJob),
		},
		{
			Pattern:     "POST /v1/jobs/{id}/rollback",
			OperationID: "rollBackJob",
			Permission:  access.Operate,
			Summary:     "Roll back the undecided saga of a job",
			Description: "Runs the stored compensations of a job that failed with the error kind saga_undecided, latest first. " +
				"A step whose outcome is unknown is not undone, and stays listed in steps.sagas.outcome. The job is scheduled until the rollback ends; see steps.sagas. " +
				"Also resumes a rollback after compensation_failed, and rolls back a job that was cancelled by force. " +
				"Changes nothing if the job is already rolling back, and returns 409 for any other job.",
			Revision:    h.revision,
			Returns:     "The job.",
			CurlExample: `-X POST $ORRERY/v1/jobs/42/rollback`,
			Handler:     rest.Out(h.rollBackJob),
		},
		{
			Pattern:     "POST /v1/jobs/{id}/release",
			OperationID: "releaseJob",
			Permission:  access.Operate,
			Summary:     "Release a job from its hold or its lost agent",
			Description: "A job is held while its last attempt may still be running outside its agent; see held_until. " +
				"Release it when you know that the work has stopped. Its retry, and jobs that need its concurrency limits, can then start. " +
				"If the job's agent is lost (see agent_lost), the attempt ends as if its lease had expired, unless the agent reconnects first. " +
				"A pushed job is then held. Returns 409 for the job of any other agent.",
			Revision:    h.revision,
			Returns:     "The job.",
			CurlExample: `-X POST $ORRERY/v1/jobs/42/release`,
			Handler:     rest.Out(h.releaseJob),
		},
	}
}
