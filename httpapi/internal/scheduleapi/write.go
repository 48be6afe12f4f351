package scheduleapi

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"reflect"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) scheduleWriteRoutes() []rest.Route {
	put := []rest.ResponseSpec{
		{Status: http.StatusOK, Doc: "The schedule already existed and now matches the request. The ETag starts with its revision.", JSONBodyType: reflect.TypeFor[api.Schedule]()},
		{Status: http.StatusCreated, Doc: "The schedule was created.", JSONBodyType: reflect.TypeFor[api.Schedule]()},
	}
	errorStatuses := []int{http.StatusBadRequest, http.StatusPreconditionFailed, http.StatusRequestEntityTooLarge, http.StatusUnsupportedMediaType}
	return []rest.Route{
		{
			Method: http.MethodPut, Path: "/v1/schedules/{name}", OperationID: "putSchedule", Tag: "schedules", Permission: access.Operate,
			Summary: "Create or replace a schedule",
			Description: "Omitted fields are reset to their defaults. Replacing a schedule preserves its pause and tick history. " +
				"If you change when the schedule fires, the new timing applies from now on, and earlier ticks do not fire. Sending an identical definition has no effect.",
			Params: []rest.Param{
				scheduleIfMatchParam(),
				{Name: "If-None-Match", In: "header", Kind: "string", Doc: "Set to * to create the schedule only if it does not exist. Returns 412 if it exists.", Enum: []string{"*"}},
				rest.RequestIDParam(),
			},
			RequestBodyType: reflect.TypeFor[api.ScheduleDefinition](), SuccessResponses: put, ErrorStatuses: errorStatuses,
			CurlExample: `-X PUT $ORRERY/v1/schedules/nightly --json '{"expressions":"0 3 * * *","timezone":"Europe/Berlin","template":{"type":"report"}}'`,
			Handle:      h.putSchedule,
		},
		{
			Method: http.MethodPatch, Path: "/v1/schedules/{name}", OperationID: "patchSchedule", Tag: "schedules", Permission: access.Operate,
			Summary:         "Update a schedule",
			Description:     "Applies a JSON merge patch (RFC 7396) to the schedule's definition. Only the fields in the patch change, and null removes a field.",
			Params:          []rest.Param{replaceParam(), scheduleIfMatchParam(), rest.RequestIDParam()},
			RequestBodyType: reflect.TypeFor[schedulePatchSchema](), RequestMediaTypes: []string{rest.MediaMergePatch, rest.MediaJSON},
			SuccessResponses: scheduleResponseSpecs("The updated schedule."), ErrorStatuses: append([]int{http.StatusNotFound}, errorStatuses...),
			CurlExample: `-X PATCH $ORRERY/v1/schedules/nightly --json '{"overlap":"skip"}'`,
			Handle:      h.patchSchedule,
		},
		{
			Method: http.MethodDelete, Path: "/v1/schedules/{name}", OperationID: "deleteSchedule", Tag: "schedules", Permission: access.Operate,
			Summary:          "Delete a schedule",
			Description:      "Deletes the schedule and its tick history. Jobs that it has already created are not affected.",
			Params:           []rest.Param{scheduleIfMatchParam(), rest.RequestIDParam()},
			SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The schedule was deleted."}}, ErrorStatuses: []int{http.StatusNotFound, http.StatusPreconditionFailed},
			CurlExample: `-X DELETE $ORRERY/v1/schedules/nightly`,
			Handle:      h.deleteSchedule,
		},
	}
}

// scheduleSpecBuilder returns the new definition of a schedule. The argument old is the current
// schedule, or nil if the schedule does not exist yet.
type scheduleSpecBuilder func(old *model.Schedule) (*model.ScheduleSpec, error)

func (h *Handler) putSchedule(response *rest.Response, r *http.Request, _ *rest.Query) error {
	spec, err := h.readScheduleSpec(response, r)
	if err != nil {
		return err
	}
	return h.setSchedule(response, r, func(*model.Schedule) (*model.ScheduleSpec, error) { return spec, nil })
}

// maxSetScheduleAttempts is the maximum number of attempts to save a schedule when the write
// conflicts with concurrent changes.
const maxSetScheduleAttempts = 10

// setSchedule saves the definition from buildSpec and responds with the schedule. It retries if the
// schedule changes concurrently.
func (h *Handler) setSchedule(response *rest.Response, r *http.Request, buildSpec scheduleSpecBuilder) error {
	name, err := pathScheduleName(r)
	if err != nil {
		return err
	}
	request, err := response.RequestIDAndDigest(r)
	if err != nil {
		return err
	}
	precondition, err := rest.ReadPrecondition(r)
	if err != nil {
		return err
	}
	for attempt := range uint32(maxSetScheduleAttempts) { // the attempt number is also the request part, so the cluster records each attempt's result separately
		old, err := h.findScheduleWithPrecondition(r.Context(), response, name, precondition)
		var c *command.SetSchedule
		if err == nil {
			c, err = h.admitSchedule(r.Context(), response, name, old, buildSpec)
		}
		if err == nil && old != nil && request == nil && model.ScheduleSpecsEqual(&old.ScheduleSpec, &c.Spec) {
			// The definition seems unchanged, so the write can probably be skipped. However, this
			// node may have compared the definition with a stale copy. Catch up with the leader,
			// and skip the write only if the revision is still the same.
			if err := h.Backend.CatchUpWithLeader(r.Context()); err != nil {
				return err
			}
			if row, err := h.Machine.Schedule(response.NamespacedKey(name)); err == nil && row.Rev == old.Rev {
				return h.writeSchedule(response, r, http.StatusOK, name)
			}
			continue
		}
		res, err := h.Backend.ProposeChecked(response, r, attempt, c, err)
		if err == nil {
			return h.writeSetScheduleResult(response, r, name, &res)
		}
		if !rest.IsRevisionConflict(res.Error()) && !errors.Is(res.Error(), job.ErrScheduleNotFound) {
			return err
		}
		// Another request changed or deleted the schedule. Wait for that change and try again.
		if err := h.Machine.WaitApplied(r.Context(), res.Index); err != nil {
			return err
		}
	}
	return job.Errorf(job.Conflict, "revision_conflict", "cannot update schedule %s because of repeated conflicts with concurrent changes", name).WithHint("retry the request")
}

// admitSchedule validates the definition from buildSpec and returns the command that saves it.
func (h *Handler) admitSchedule(ctx context.Context, r *rest.Response, name string, old *model.Schedule, buildSpec scheduleSpecBuilder) (*command.SetSchedule, error) {
	spec, err := buildSpec(old)
	if err != nil {
		return nil, err
	}
	if err := h.authorizeStart(r, spec); err != nil {
		return nil, err
	}
	if err := h.authorizeRunAs(ctx, r, spec); err != nil {
		return nil, err
	}
	run, err := h.admitScheduleTarget(ctx, r.Namespace, spec, old)
	if err != nil {
		return nil, err
	}
	c, err := NewSetScheduleCommand(name, old, spec, h.Machine.Now())
	if err != nil {
		return nil, err
	}
	c.QueuedRunSpec = run
	return c, nil
}

func (h *Handler) writeSetScheduleResult(response *rest.Response, r *http.Request, name string, res *command.Result) error {
	status := http.StatusOK
	if !res.Existing {
		status = http.StatusCreated
		response.Header().Set("Location", response.NamespacedURL(scheduleURLPath(name)))
	}
	return h.writeSchedule(response, r, status, name)
}

func scheduleURLPath(name string) string { return "/v1/schedules/" + url.PathEscape(name) }

// NewSetScheduleCommand returns the command that creates or replaces a schedule. If the schedule is
// new or its timing has changed, the command sets the next tick to the first planned time after
// now.
func NewSetScheduleCommand(name string, old *model.Schedule, spec *model.ScheduleSpec, now job.Time) (*command.SetSchedule, error) {
	c := &command.SetSchedule{Name: name, Spec: *spec, IntervalAnchor: now - now%job.Time(job.Second)}
	if old != nil {
		c.ExpectedRev, c.IntervalAnchor = old.Rev, old.IntervalAnchor
	}
	rule, err := compileCronRule(&model.Schedule{Name: name, IntervalAnchor: c.IntervalAnchor, ScheduleSpec: *spec})
	if err != nil {
		return nil, err
	}
	if old == nil || !model.SameTickTimes(&old.ScheduleSpec, spec) {
		c.TickCursor = now
		if old != nil {
			c.TickCursor = max(now, old.TickCursor)
		}
		c.NextTickAt = due.NextTick(rule, c.TickCursor)
	}
	return c, nil
}

// preconditionHolds reports whether a schedule satisfies If-Match and If-None-Match. The row is nil
// if the schedule does not exist.
func preconditionHolds(precondition command.Precondition, row *model.Schedule) bool {
	switch {
	case row == nil:
		return !precondition.MustExist
	case precondition.ExpectedRev != 0 && precondition.ExpectedRev != row.Rev:
		return false
	}
	return !precondition.MustNotExist
}

// preconditionError returns the 412 error for a schedule that does not satisfy the given
// precondition.
func preconditionError(precondition command.Precondition, name string, row *model.Schedule) error {
	var e *job.Error
	switch {
	case row == nil:
		e = job.Errorf(job.Conflict, "precondition_failed", "schedule %q not found", name).WithHint("omit If-Match to create it")
	case precondition.MustNotExist:
		e = job.Errorf(job.Conflict, "precondition_failed", "schedule %s already exists", name).WithHint("omit If-None-Match to replace it")
	default:
		e = job.Errorf(job.Conflict, "precondition_failed", "schedule %s has been modified: its revision is %d, not %d", name, row.Rev, precondition.ExpectedRev).
			WithHint("fetch the schedule again and reapply your change")
	}
	f := &rest.HTTPError{Cause: e, StatusOverride: http.StatusPreconditionFailed}
	if row != nil {
		f.CurrentRevision = row.Rev
	}
	return f
}

// findScheduleWithPrecondition returns the named schedule after checking the precondition. If the
// schedule does not exist and the precondition allows that, the result is nil with no error.
//
// A precondition can fail just because this node is lagging. So before returning an error, the
// function catches up with the leader and checks once more.
func (h *Handler) findScheduleWithPrecondition(ctx context.Context, r *rest.Response, name string, precondition command.Precondition) (*model.Schedule, error) {
	for caughtUp := false; ; caughtUp = true {
		row, err := h.Machine.Schedule(r.NamespacedKey(name))
		if err != nil && !errors.Is(err, job.ErrScheduleNotFound) {
			return nil, err
		}
		if preconditionHolds(precondition, row) {
			return row, nil
		}
		if caughtUp {
			return nil, preconditionError(precondition, name, row)
		}
		if err := h.Backend.CatchUpWithLeader(ctx); err != nil {
			return nil, err
		}
	}
}

// proposeScheduleChange proposes a command that changes an existing schedule, and returns the
// schedule's name. If the request has an If-Match header, the command takes effect only if the
// schedule matches that header.
func (h *Handler) proposeScheduleChange(response *rest.Response, r *http.Request, newCommand func(name string, rev uint64) command.Command) (string, error) {
	name, err := pathScheduleName(r)
	if err != nil {
		return "", err
	}
	precondition, err := rest.ReadPrecondition(r)
	if err != nil {
		return "", err
	}
	if precondition.MustNotExist {
		return "", rest.InvalidHeader("If-None-Match", "is not supported by this endpoint")
	}
	res, err := h.Backend.ProposeCommand(response, r, newCommand(name, precondition.ExpectedRev))
	if !rest.IsRevisionConflict(err) {
		return name, wrapScheduleNotFound(name, err)
	}
	if err := h.Machine.WaitApplied(r.Context(), res.Index); err != nil {
		return "", err
	}
	row, err := h.Machine.Schedule(response.NamespacedKey(name))
	if err != nil {
		return "", wrapScheduleNotFound(name, err)
	}
	return "", preconditionError(precondition, name, row)
}

func (h *Handler) deleteSchedule(response *rest.Response, r *http.Request, _ *rest.Query) error {
	err := response.RequireEmptyBody(r)
	if err != nil {
		return err
	}
	_, err = h.proposeScheduleChange(response, r, func(name string, rev uint64) command.Command {
		return &command.DeleteSchedule{Name: name, ExpectedRev: rev}
	})
	if err != nil {
		return err
	}
	response.WriteHeader(http.StatusNoContent)
	return nil
}
