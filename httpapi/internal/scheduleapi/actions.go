package scheduleapi

import (
	"fmt"
	"net/http"
	"reflect"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
)

func (h *Handler) scheduleActionRoutes() []rest.Route {
	errorStatuses := []int{http.StatusNotFound, http.StatusPreconditionFailed}
	return []rest.Route{
		{
			Method: http.MethodPost, Path: "/v1/schedules/preview", OperationID: "previewSchedule", Tag: "schedules", Permission: access.View,
			Summary:          "Preview a schedule",
			Description:      "Validates a schedule definition and returns its next ticks without saving it. The validation is the same as for PUT /v1/schedules/{name}.",
			RequestBodyType:  reflect.TypeFor[api.SchedulePreviewRequest](),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "A plain-English summary of the schedule, any warnings, and the next planned times.", JSONBodyType: reflect.TypeFor[api.SchedulePreview]()}},
			ErrorStatuses:    []int{http.StatusBadRequest, http.StatusUnprocessableEntity},
			CurlExample:      `$ORRERY/v1/schedules/preview --json '{"expressions":"0 0 31 * *","n":3,"template":{"type":"report"}}'`,
			Handle:           h.previewSchedule,
		},
		{
			Method: http.MethodPost, Path: "/v1/schedules/{name}/run", OperationID: "runSchedule", Tag: "schedules", Permission: access.Operate,
			Summary: "Run a schedule now",
			Description: "Creates a job or run immediately, in addition to the planned ticks. " +
				"This ignores the schedule's times and overlap policy, and works even while the schedule is paused. " +
				"To wait for the result, use the wait parameter or the Prefer header.",
			Params: []rest.Param{
				{Name: "wait", Kind: "duration", Doc: "Wait up to this long for the job or run to finish before responding. The maximum is 10m.", Example: "30s"},
				{Name: "Prefer", In: "header", Kind: "string", Doc: "An alternative to the wait parameter, in seconds. For example, wait=30 waits up to 30 seconds.", Example: "wait=30"},
				rest.RequestIDParam(),
			},
			RequestBodyType: reflect.TypeFor[api.ReasonRequest](), BodyOptional: true,
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusCreated, Doc: "The new job, or the new run if the schedule starts a workflow. The Location header contains its URL.", JSONBodyType: reflect.TypeFor[jobOrRunSchema]()}},
			ErrorStatuses:    []int{http.StatusNotFound, http.StatusConflict},
			CurlExample:      `-X POST $ORRERY/v1/schedules/nightly/run`,
			Handle:           rest.WithPathParam(pathScheduleName, h.runSchedule),
		},
		{
			Method: http.MethodPost, Path: "/v1/schedules/{name}/pause", OperationID: "pauseSchedule", Tag: "schedules", Permission: access.Operate,
			Summary: "Pause a schedule",
			Description: "A paused schedule does not fire until you resume it or the pause expires. " +
				"Ticks that are due during the pause never fire, even after the schedule resumes, but the tick history counts them. " +
				"Pausing a schedule again replaces the reason and the expiration time.",
			Params:          []rest.Param{scheduleIfMatchParam(), rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[api.PauseRequest](), BodyOptional: true,
			SuccessResponses: scheduleResponseSpecs("The updated schedule."), ErrorStatuses: errorStatuses,
			CurlExample: `$ORRERY/v1/schedules/nightly/pause --json '{"reason":"migration","for":"2h"}'`,
			Handle:      h.Backend.PauseHandler(true, h.setSchedulePaused),
		},
		{
			Method: http.MethodPost, Path: "/v1/schedules/{name}/resume", OperationID: "resumeSchedule", Tag: "schedules", Permission: access.Operate,
			Summary:          "Resume a schedule",
			Params:           []rest.Param{scheduleIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: scheduleResponseSpecs("The updated schedule."), ErrorStatuses: errorStatuses,
			CurlExample: `-X POST $ORRERY/v1/schedules/nightly/resume`,
			Handle:      h.Backend.PauseHandler(false, h.setSchedulePaused),
		},
		{
			Method: http.MethodPost, Path: "/v1/schedules/{name}/backfill", OperationID: "backfillSchedule", Tag: "schedules", Permission: access.Operate,
			Summary: "Backfill a schedule",
			Description: fmt.Sprintf("Atomically creates one job or run for each planned time in a past time range, up to %d, "+
				"including times that have already fired. The overlap policy is ignored. "+
				"Returns 422 range_too_expensive if finding the planned times takes too long.", job.MaxBackfillJobs),
			Params:           []rest.Param{rest.RequestIDParam()},
			RequestBodyType:  reflect.TypeFor[api.BackfillRequest](),
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The number of planned times in the range and the IDs of the jobs or runs that were created.", JSONBodyType: reflect.TypeFor[api.BackfillResult]()}},
			ErrorStatuses:    []int{http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity},
			CurlExample:      `$ORRERY/v1/schedules/nightly/backfill --json '{"from":"2026-01-01T00:00:00Z","to":"2026-01-08T00:00:00Z","dry_run":true}'`,
			Handle:           rest.WithPathParam(pathScheduleName, h.backfillSchedule),
		},
	}
}

// jobOrRunSchema documents a response that is either a job or a run.
type jobOrRunSchema struct{}

// Schema implements huma.SchemaProvider.
func (jobOrRunSchema) Schema(r huma.Registry) *huma.Schema {
	return &huma.Schema{OneOf: []*huma.Schema{r.Schema(reflect.TypeFor[job.Job](), true, ""), r.Schema(reflect.TypeFor[api.Run](), true, "")}}
}

func (h *Handler) runSchedule(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	wait, prefer := rest.RequestedWait(r, q)
	if err := q.Err(); err != nil {
		return err
	}
	reason, err := response.ReadReasonBody(r)
	if err != nil {
		return err
	}
	// Catch up with the leader before reading the schedule. The command includes the schedule's
	// revision, and fails if that revision is out of date.
	if err := h.Backend.CatchUpOnce(r.Context(), response); err != nil {
		return err
	}
	var c *command.TriggerSchedule
	row, err := h.Machine.Schedule(response.NamespacedKey(name))
	if err == nil {
		c, err = h.newRunScheduleCommand(r.Context(), response, row, reason)
	}
	res, err := h.Backend.ProposeChecked(response, r, 0, c, err)
	if err != nil {
		return wrapScheduleNotFound(name, err)
	}
	if prefer {
		response.SetWaitPreferenceApplied(wait)
	}
	// res.Job can be the ID of a workflow run or of a job, so check whether such a run exists. The
	// schedule's current definition is not a reliable guide. This request may be a retry, and the
	// schedule may have been edited since the original request.
	if _, err := h.Machine.WorkflowRun(r.Context(), res.Job); err == nil {
		return h.writeStartedRun(response, r, res.Job, wait)
	}
	j, err := h.Machine.Job(r.Context(), res.Job)
	if err == nil && wait > 0 {
		j, err = h.Backend.AwaitJobFinished(r.Context(), response, res.Job, wait)
	}
	if err != nil {
		return backend.WrapReplayedJobDeleted(&res, err)
	}
	response.Header().Set("Location", response.NamespacedURL("/v1/jobs/"+res.Job.String()))
	return h.Backend.WriteJob(r.Context(), response, http.StatusCreated, j)
}

func (h *Handler) setSchedulePaused(response *rest.Response, r *http.Request, p backend.PauseRequest) error {
	name, err := h.proposeScheduleChange(response, r, func(name string, rev uint64) command.Command {
		return &command.PauseSchedule{Name: name, ExpectedRev: rev, Paused: p.Paused, Reason: p.Reason, Until: p.Until}
	})
	if err != nil {
		return err
	}
	return h.writeSchedule(response, r, http.StatusOK, name)
}
