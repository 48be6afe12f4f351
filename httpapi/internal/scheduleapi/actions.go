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
	"github.com/orrery-io/orrery/internal/auth/access"
)

func (h *Handler) scheduleActionRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:       "POST /v1/schedules/preview",
			OperationID:   "previewSchedule",
			Permission:    access.View,
			Summary:       "Preview a schedule",
			Description:   "Validates a schedule definition and returns its next ticks without saving it. The validation is the same as for PUT /v1/schedules/{name}.",
			MaxBodyBytes:  rest.MaxSubmissionBodyBytes,
			Returns:       "A plain-English summary of the schedule, any warnings, and the next planned times.",
			ErrorStatuses: []int{http.StatusUnprocessableEntity},
			CurlExample:   `$ORRERY/v1/schedules/preview --json '{"expressions":"0 0 31 * *","n":3,"template":{"type":"report"}}'`,
			Handler:       rest.InOut(h.previewSchedule),
		},
		{
			Pattern:     "POST /v1/schedules/{name}/run",
			OperationID: "runSchedule",
			Permission:  access.Operate,
			Summary:     "Run a schedule now",
			Description: "Creates a job or run immediately, in addition to the planned ticks. " +
				"This works even while the schedule is paused. Unless the overlap policy is allow, the job or run waits for the schedule's unfinished ones. " +
				"To wait for the result, use the wait parameter or the Prefer header.",
			Params: []rest.Param{
				rest.WaitParam,
				rest.PreferWaitParam,
			},
			BodyOptional: true,
			Status:       http.StatusCreated,
			Returns:      "The new job, or the new run if the schedule starts a workflow. The Location header contains its URL.",
			CurlExample:  `-X POST $ORRERY/v1/schedules/nightly/run`,
			Handler:      rest.InOut(h.runSchedule),
		},
		{
			Pattern:     "POST /v1/schedules/{name}/pause",
			OperationID: "pauseSchedule",
			Permission:  access.Operate,
			Summary:     "Pause a schedule",
			Description: "A paused schedule does not fire until you resume it or the pause expires. " +
				"Ticks that are due during the pause never fire, even after the schedule resumes, but the tick history counts them. " +
				"The request does not affect maintenance windows. " + backend.RepeatedPauseDoc,
			Revision:     h.revision,
			BodyOptional: true,
			Returns:      "The updated schedule.",
			CurlExample:  `$ORRERY/v1/schedules/nightly/pause --json '{"reason":"migration","for":"2h"}'`,
			Handler:      backend.Pause(h.Backend, h.setSchedulePaused),
		},
		{
			Pattern:     "POST /v1/schedules/{name}/resume",
			OperationID: "resumeSchedule",
			Permission:  access.Operate,
			Summary:     "Resume a schedule",
			Description: "Ends the schedule's own pause, and removes the schedule from all maintenance windows.",
			Revision:    h.revision,
			Returns:     "The updated schedule.",
			CurlExample: `-X POST $ORRERY/v1/schedules/nightly/resume`,
			Handler:     backend.Resume(h.setSchedulePaused),
		},
		{
			Pattern:     "POST /v1/schedules/{name}/backfill",
			OperationID: "backfillSchedule",
			Permission:  access.Operate,
			Summary:     "Backfill a schedule",
			Description: fmt.Sprintf("Atomically creates one job or run for each planned time in a past time range, up to %d, "+
				"including times that have already fired. Unless the overlap policy is allow, they run one at a time. "+
				"Returns 422 range_too_expensive if finding the planned times takes too long.", job.MaxBackfillJobs),
			Returns:     "The number of planned times in the range and the IDs of the jobs or runs that were created.",
			CurlExample: `$ORRERY/v1/schedules/nightly/backfill --json '{"from":"2026-01-01T00:00:00Z","to":"2026-01-08T00:00:00Z","dry_run":true}'`,
			Handler:     rest.InOut(h.backfillSchedule),
		},
	}
}

// jobOrRun is a *model.Job or an *api.Run.
type jobOrRun any

// jobOrRunSchema documents a response that is either a job or a run.
type jobOrRunSchema struct{}

// Schema implements huma.SchemaProvider.
func (jobOrRunSchema) Schema(r huma.Registry) *huma.Schema {
	return &huma.Schema{OneOf: []*huma.Schema{
		r.Schema(reflect.TypeFor[job.Job](), true, ""),
		r.Schema(reflect.TypeFor[api.Run](), true, ""),
	}}
}

func (h *Handler) runSchedule(x *rest.Exchange, body rest.Body[api.ReasonRequest]) (jobOrRun, error) {
	wait := x.RequestedWait()
	if err := x.Query.Err(); err != nil {
		return nil, err
	}
	reason, err := body.Reason()
	if err != nil {
		return nil, err
	}

	// Catch up with the leader before reading the schedule. The command includes the schedule's
	// revision, and fails if that revision is out of date.
	if err := h.CatchUpOnce(x); err != nil {
		return nil, err
	}
	var trigger *command.TriggerSchedule
	row, rejection := h.Machine.Schedule(x.Key())
	if rejection == nil {
		trigger, rejection = h.newRunScheduleCommand(x, row, reason)
	}
	res, err := h.ProposeChecked(x, 0, trigger, rejection)
	if err != nil {
		return nil, explainDuplicate(err, row)
	}

	// res.Job can be the ID of a workflow run or of a job, so check whether such a run exists. The
	// schedule's current definition is not a reliable guide. This request may be a retry, and the
	// schedule may have been edited since the original request.
	_, err = h.Machine.WorkflowRun(x.Context(), res.Job)
	if job.KindOf(err) == job.NotFound {
		return h.SubmitHandler.SubmittedJob(x, &res, wait)
	}
	if err != nil {
		return nil, err
	}
	return h.RunHandler.StartedRun(x, &res, wait)
}

func (h *Handler) setSchedulePaused(x *rest.Exchange, pause backend.PauseRequest) (*api.Schedule, error) {
	c := &command.PauseSchedule{
		Name:        x.Name,
		ExpectedRev: x.Precondition.ExpectedRev,
		Paused:      pause.Paused,
		Reason:      pause.Reason,
		Until:       pause.Until,
	}
	return backend.Change(h.Backend, x, c, h.getSchedule)
}
