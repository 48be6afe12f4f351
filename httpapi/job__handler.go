package httpapi

import (
	"context"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
	"github.com/orrery-io/orrery/scheduler"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// jobScheduler is the part of the scheduler that this package uses.
type jobScheduler interface {
	// Explain returns the reasons why a job is not being dispatched.
	Explain(ctx context.Context, id job.ID) ([]scheduler.Reason, error)
}

// jobHandler serves the routes that read, explain and control existing jobs.
type jobHandler struct {
	backend   *Backend
	machine   *fsm.Machine
	admitter  *admission.Admitter
	scheduler jobScheduler
	// diskLow reports whether disk space is low. It may be nil.
	diskLow func() bool
}

// jobResource is all of the API that is about jobs.
func (h *jobHandler) jobResource() resource {
	return resource{
		tag: "jobs", doc: "Submit, watch and control jobs. " + builtinHandlersDoc,
		routes: slices.Concat(h.jobRoutes(), h.jobEditRoutes(), h.jobPauseRoutes(), h.explainRoutes(), h.signalRoutes()),
		schemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[[]job.State]():   reflect.TypeFor[[]jobStateSchema](), // huma would take it for bytes
			reflect.TypeFor[api.JobFilter](): reflect.TypeFor[jobFilterSchema](),
			reflect.TypeFor[job.State]():     reflect.TypeFor[jobStateSchema](),
			reflect.TypeFor[job.Outcome]():   reflect.TypeFor[outcomeSchema](),
			reflect.TypeFor[job.Retry]():     reflect.TypeFor[api.RetryPolicy](),
			reflect.TypeFor[job.WhenFull]():  reflect.TypeFor[whenFullSchema](),

			reflect.TypeFor[job.Unique]():    reflect.TypeFor[api.UniquePolicy](),
			reflect.TypeFor[job.Debounce]():  reflect.TypeFor[api.DebouncePolicy](),
			reflect.TypeFor[job.Collect]():   reflect.TypeFor[api.CollectPolicy](),
			reflect.TypeFor[job.DependsOn](): reflect.TypeFor[Dependencies](),
		},
		fieldDocs: jobDocs(),
	}
}

// builtinHandlersDoc tells what the handlers of the binary take, as docs/handlers.md has it.
const builtinHandlersDoc = `Agents that come with Orrery handle the type "echo", which returns its payload; "sleep", payload {"for":"2s"}; ` +
	`"fail", payload {"message":"…","kind":"…","permanent":true,"snooze":"5s","times":2}, all optional; and with --exec also ` +
	`"exec", payload {"argv":["sh","-c","…"],"env":{"A":"1"},"dir":"/tmp","stdin":"…","raw":false,"timeout":"30s","limits":{"memory":"1GiB"},"files":{"in.txt":"…"},"outputs":["out/*"]}, of which argv is required. ` +
	"Other fields fail the job. docs/handlers.md says more."

func (h *jobHandler) jobRoutes() []route {
	actRefusals := []int{http.StatusNotFound, http.StatusConflict, http.StatusPreconditionFailed}
	oneJob := []responseSpec{{status: http.StatusOK, doc: "The job as it is now.", body: reflect.TypeFor[job.Job]()}}
	return []route{
		{
			method: http.MethodGet, path: "/v1/jobs", operationID: "listJobs", tag: "jobs", permission: access.View,
			summary: "List jobs, newest first",
			doc:     "All parameters of the filter must fit; values of one parameter, divided by commas, are alternatives.",
			params: slices.Concat(jobFilterParams(), []param{
				{name: "brief", kind: "boolean", defaultValue: false, doc: "Leave out what is long: payloads, results, attempts, steps, and where errors happened."},
			}, pageParams(), consistencyParams()),
			responses: []responseSpec{{status: http.StatusOK, doc: "One page. The Link header with rel=next is where the next one is.", body: reflect.TypeFor[api.JobList]()}},
			curl:      `"$ORRERY/v1/jobs?state=failed,timed_out&created_after=24h&limit=20"`,
			handle:    h.listJobs,
		},
		{
			method: http.MethodGet, path: "/v1/jobs/{id}", operationID: "getJob", tag: "jobs", permission: access.View,
			summary: "Get a job, now or when something has happened to it",
			doc:     "With wait alone, the answer comes when the job has ended. With wait and min_index, it comes when the job has changed at that log index or later, or has ended. When the time passes, it comes with the job as it is.",
			params: slices.Concat([]param{
				{name: "wait", kind: "duration", doc: "How long to wait, at most 10m.", example: "30s"},
				ifNoneMatchParam(),
			}, consistencyParams()),
			responses: append(slices.Clone(oneJob), notModifiedResponse()), errorStatuses: []int{http.StatusNotFound},
			curl:   `"$ORRERY/v1/jobs/42?wait=30s"`,
			handle: h.getJob,
		},
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/cancel", operationID: "cancelJob", tag: "jobs", permission: access.Submit,
			summary: "Cancel a job",
			doc:     "A waiting job is cancelled at once. For a running one the agent is asked to stop: cancel_requested is set, and the job ends as cancelled when the agent has stopped, or its time for that has passed.",
			params:  []param{jobIfMatchParam(), requestIDParam()},
			body:    reflect.TypeFor[api.ReasonRequest](), bodyOptional: true,
			responses: oneJob, errorStatuses: actRefusals,
			curl:   `$ORRERY/v1/jobs/42/cancel --json '{"reason":"not needed any more"}'`,
			handle: h.cancelJob,
		},
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/retry", operationID: "retryJob", tag: "jobs", permission: access.Submit,
			summary:   "Run an ended job again, or the next attempt now",
			doc:       "A job that has exhausted its attempts gets a full set again. Returns 409 schedule_mismatch for a job of a local schedule whose type or payload differs from the schedule's template.",
			params:    []param{jobIfMatchParam(), requestIDParam()},
			responses: oneJob, errorStatuses: actRefusals,
			curl:   `-X POST $ORRERY/v1/jobs/42/retry`,
			handle: h.jobAction(func(id job.ID, rev uint64) command.Command { return &command.Retry{Job: id, Rev: rev} }),
		},
		{
			method: http.MethodPost, path: "/v1/jobs/{id}/promote", operationID: "promoteJob", tag: "jobs", permission: access.Submit,
			summary:   "Run a delayed job now",
			params:    []param{jobIfMatchParam(), requestIDParam()},
			responses: oneJob, errorStatuses: actRefusals,
			curl:   `-X POST $ORRERY/v1/jobs/42/promote`,
			handle: h.jobAction(func(id job.ID, rev uint64) command.Command { return &command.Promote{Job: id, Rev: rev} }),
		},
	}
}
