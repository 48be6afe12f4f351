package httpapi

import (
	"fmt"
	"net/http"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/access"
)

func (h *scheduleHandler) scheduleActionRoutes() []route {
	refusals := []int{http.StatusNotFound, http.StatusPreconditionFailed}
	return []route{
		{
			method: http.MethodPost, path: "/v1/schedules/preview", operationID: "previewSchedule", tag: "schedules", permission: access.View,
			summary:       "See what a schedule would do, without saving it",
			doc:           "Refuses what PUT refuses.",
			body:          reflect.TypeFor[api.SchedulePreviewRequest](),
			responses:     []responseSpec{{status: http.StatusOK, doc: "In words, with warnings, and the next planned times.", body: reflect.TypeFor[api.SchedulePreview]()}},
			errorStatuses: []int{http.StatusBadRequest, http.StatusUnprocessableEntity},
			curl:          `$ORRERY/v1/schedules/preview --json '{"expressions":"0 0 31 * *","n":3,"template":{"type":"report"}}'`,
			handle:        h.previewSchedule,
		},
		{
			method: http.MethodPost, path: "/v1/schedules/{name}/run", operationID: "runSchedule", tag: "schedules", permission: access.Operate,
			summary: "Make a job of a schedule now",
			doc:     "Beside the planned ones, whatever the times and the overlap policy are, and also while it is paused. With Prefer: wait=30, or wait=30s, the answer comes when the job has ended.",
			params: []param{
				{name: "wait", kind: "duration", doc: "Wait for the end of the job for up to this long, at most 10m.", example: "30s"},
				{name: "Prefer", in: "header", kind: "string", doc: "wait=30 waits for the end of the job for up to 30 seconds.", example: "wait=30"},
				requestIDParam(),
			},
			body: reflect.TypeFor[api.ReasonRequest](), bodyOptional: true,
			responses:     []responseSpec{{status: http.StatusCreated, doc: "The job; the run, for a schedule that names a workflow. Location says where it is.", body: reflect.TypeFor[job.Job]()}},
			errorStatuses: []int{http.StatusNotFound, http.StatusConflict},
			curl:          `-X POST $ORRERY/v1/schedules/nightly/run`,
			handle:        h.runSchedule,
		},
		{
			method: http.MethodPost, path: "/v1/schedules/{name}/pause", operationID: "pauseSchedule", tag: "schedules", permission: access.Operate,
			summary: "Pause a schedule",
			doc:     "Nothing fires until it is resumed, or until the time that is given. What was planned meanwhile does not fire afterwards; the history says how much that was. Of one that is paused already, reason and end are changed.",
			params:  []param{scheduleIfMatchParam(), requestIDParam()},
			body:    reflect.TypeFor[api.PauseRequest](), bodyOptional: true,
			responses: scheduleResponses("The schedule as it is now."), errorStatuses: refusals,
			curl:   `$ORRERY/v1/schedules/nightly/pause --json '{"reason":"migration","for":"2h"}'`,
			handle: h.pauseSchedule,
		},
		{
			method: http.MethodPost, path: "/v1/schedules/{name}/resume", operationID: "resumeSchedule", tag: "schedules", permission: access.Operate,
			summary:   "Resume a schedule",
			params:    []param{scheduleIfMatchParam(), requestIDParam()},
			responses: scheduleResponses("The schedule as it is now."), errorStatuses: refusals,
			curl:   `-X POST $ORRERY/v1/schedules/nightly/resume`,
			handle: h.resumeSchedule,
		},
		{
			method: http.MethodPost, path: "/v1/schedules/{name}/backfill", operationID: "backfillSchedule", tag: "schedules", permission: access.Operate,
			summary:       "Make the jobs of a range of the past",
			doc:           fmt.Sprintf("Atomically creates one job for each planned time in the range, up to %d, including times that have already fired. The overlap policy is ignored. Returns 422 range_too_expensive if finding the planned times takes too long.", job.MaxBackfill),
			params:        []param{requestIDParam()},
			body:          reflect.TypeFor[api.BackfillRequest](),
			responses:     []responseSpec{{status: http.StatusOK, doc: "How many, and which jobs.", body: reflect.TypeFor[api.BackfillResult]()}},
			errorStatuses: []int{http.StatusNotFound, http.StatusConflict, http.StatusUnprocessableEntity},
			curl:          `$ORRERY/v1/schedules/nightly/backfill --json '{"from":"2026-01-01T00:00:00Z","to":"2026-01-08T00:00:00Z","dry_run":true}'`,
			handle:        h.backfill,
		},
	}
}

func (h *scheduleHandler) runSchedule(w *response, r *http.Request, q *query) error {
	name, err := pathName(r, "name", "a schedule")
	if err != nil {
		return err
	}
	wait, prefer := requestedWait(r, q)
	if err := q.err(); err != nil {
		return err
	}
	reason, err := w.readReason(r)
	if err != nil {
		return err
	}
	// The command is tied to the revision that is read here, so it must be the current one.
	if err := h.backend.catchUp(r.Context()); err != nil {
		return err
	}
	var c *command.RunSchedule
	row, err := h.machine.Schedule(w.namespacedKey(name))
	if err == nil {
		c, err = h.runScheduleCommand(r.Context(), w, row, reason)
	}
	if err != nil {
		if !h.backend.alreadyRecorded(w, r, 0, "") {
			return wrapScheduleNotFound(name, err)
		}
		c = &command.RunSchedule{Schedule: name} // not applied: the request has a recorded result
	}
	res, err := h.backend.proposeCommand(w, r, c)
	if err != nil {
		return wrapScheduleNotFound(name, err)
	}
	// A repeated request may have created a job although the schedule now starts runs, or the reverse.
	if _, err := h.machine.WorkflowRun(r.Context(), res.Job); err == nil {
		return h.writeStartedRun(w, r, res.Job, wait)
	}
	j, err := h.machine.Job(r.Context(), res.Job)
	if err == nil && wait > 0 {
		j, err = h.backend.awaitJobEnd(r.Context(), w, res.Job, wait)
	}
	if err != nil {
		return wrapDeletedSince(&res, err)
	}
	header := w.Header()
	if prefer {
		w.confirmWait(wait)
	}
	header.Set("Location", w.namespacedURL("/v1/jobs/"+res.Job.String()))
	return h.backend.writeJob(r.Context(), w, http.StatusCreated, j)
}

func (h *scheduleHandler) pauseSchedule(w *response, r *http.Request, _ *query) error {
	p, err := h.backend.readPause(w, r)
	if err != nil {
		return err
	}
	return h.setSchedulePaused(w, r, &command.PauseSchedule{Paused: true, Reason: p.reason, Until: p.until})
}

func (h *scheduleHandler) resumeSchedule(w *response, r *http.Request, _ *query) error {
	err := w.requireEmptyBody(r)
	if err != nil {
		return err
	}
	return h.setSchedulePaused(w, r, &command.PauseSchedule{})
}

func (h *scheduleHandler) setSchedulePaused(w *response, r *http.Request, c *command.PauseSchedule) error {
	name, err := h.proposeScheduleChange(w, r, func(name string, rev uint64) command.Command {
		c.Name, c.Rev = name, rev
		return c
	})
	if err != nil {
		return err
	}
	return h.writeSchedule(w, r, http.StatusOK, name)
}
