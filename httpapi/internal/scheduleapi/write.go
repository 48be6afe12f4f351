package scheduleapi

import (
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/due"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) scheduleWriteRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "PUT /v1/schedules/{name}",
			OperationID: "putSchedule",
			Permission:  access.Operate,
			Summary:     "Create or replace a schedule",
			Description: "Omitted fields are reset to their defaults. Replacing a schedule preserves its pause and tick history. " +
				"If you change when the schedule fires, the new timing applies from now on, and earlier ticks do not fire. Sending an identical definition has no effect.",
			MaxBodyBytes: rest.MaxSubmissionBodyBytes,
			Revision:     h.revision,
			Returns:      "The schedule already existed and now matches the request. The ETag starts with its revision.",
			Created:      "The schedule was created.",
			CurlExample:  `-X PUT $ORRERY/v1/schedules/nightly --json '{"expressions":"0 3 * * *","timezone":"Europe/Berlin","template":{"type":"report"}}'`,
			Handler:      backend.Put(h.Backend, h.getSchedule, h.putSchedule),
		},
		{
			Pattern:      "PATCH /v1/schedules/{name}",
			OperationID:  "patchSchedule",
			Permission:   access.Operate,
			Summary:      "Update a schedule",
			Description:  "Applies a JSON merge patch (RFC 7396) to the schedule's definition. Only the fields in the patch change, and null removes a field.",
			Params:       []rest.Param{replaceParam()},
			MaxBodyBytes: rest.MaxSubmissionBodyBytes,
			Revision:     h.revision,
			Returns:      "The updated schedule.",
			CurlExample:  `-X PATCH $ORRERY/v1/schedules/nightly --json '{"overlap":"skip"}'`,
			MergePatch:   true,
			Handler:      rest.InOut(h.patchSchedule),
		},
		{
			Pattern:     "DELETE /v1/schedules/{name}",
			OperationID: "deleteSchedule",
			Permission:  access.Operate,
			Summary:     "Delete a schedule",
			Description: "Deletes the schedule and its tick history. Jobs that it has already created are not affected.",
			Revision:    h.revision,
			Returns:     "The schedule was deleted.",
			CurlExample: `-X DELETE $ORRERY/v1/schedules/nightly`,
			Handler:     rest.Do(h.deleteSchedule),
		},
	}
}

// scheduleSpecBuilder returns the new definition of a schedule. The argument old is the current
// schedule, or nil if the schedule does not exist yet.
type scheduleSpecBuilder func(old *model.Schedule) (*model.ScheduleSpec, error)

func (h *Handler) putSchedule(x *rest.Exchange, body rest.Body[api.ScheduleDefinition]) (*api.Schedule, error) {
	spec, err := DecodeSchedule(body.RawJSON)
	if err != nil {
		return nil, err
	}
	return h.setSchedule(x, func(old *model.Schedule) (*model.ScheduleSpec, error) {
		// A body that derives from a response shows inherited options as if they were set; see decodeEdit.
		wasRead := x.BodyWasFetched || x.Precondition.ExpectedRev != 0
		if wasRead && old != nil {
			return h.decodeEdit(x, old, body.RawJSON)
		}
		return spec, nil
	})
}

// setSchedule saves the definition from buildSpec and responds with the schedule. It retries if the
// schedule changes concurrently.
func (h *Handler) setSchedule(x *rest.Exchange, buildSpec scheduleSpecBuilder) (*api.Schedule, error) {
	err := h.Update(x, func() (command.Command, error) {
		old, err := h.Machine.Schedule(x.Key())
		if old == nil && x.Precondition.MustExist {
			return nil, err
		}
		return h.admitSchedule(x, x.Name, old, buildSpec)
	})
	if err != nil {
		return nil, err
	}
	return h.getSchedule(x)
}

// admitSchedule validates the definition from buildSpec and returns the command that saves it.
func (h *Handler) admitSchedule(
	x *rest.Exchange, name string, old *model.Schedule, buildSpec scheduleSpecBuilder,
) (*command.SetSchedule, error) {
	spec, err := buildSpec(old)
	if err != nil {
		return nil, err
	}
	if err := checkDialect(spec, old); err != nil {
		return nil, err
	}

	if err := h.authorizeStart(x, spec); err != nil {
		return nil, err
	}
	if err := h.authorizeRunAs(x, spec); err != nil {
		return nil, err
	}

	run, err := h.admitScheduleTarget(x.Context(), x.Namespace, spec, old)
	if err != nil {
		return nil, err
	}
	cmd, err := NewSetScheduleCommand(name, old, spec, h.Machine.Now())
	if err != nil {
		return nil, err
	}
	cmd.QueuedRunSpec = run
	return cmd, nil
}

// NewSetScheduleCommand returns the command that creates or replaces a schedule. If the schedule is
// new or its timing has changed, the command sets the next tick to the first planned time after
// now.
func NewSetScheduleCommand(name string, old *model.Schedule, spec *model.ScheduleSpec, now job.Time) (*command.SetSchedule, error) {
	startOfSecond := now - now%job.Time(job.Second)
	cmd := &command.SetSchedule{Name: name, Spec: *spec, IntervalAnchor: startOfSecond}
	if old != nil {
		cmd.ExpectedRev = old.Rev
		cmd.IntervalAnchor = old.IntervalAnchor
	}

	rule, err := compileCronRule(&model.Schedule{Name: name, IntervalAnchor: cmd.IntervalAnchor, ScheduleSpec: *spec})
	if err != nil {
		return nil, err
	}
	if spec.Template.Type == model.CommandType || spec.Workflow != "" { // a workflow's steps may be commands
		cmd.Spec.Template.InitialLease = initialLease(rule, now)
	}

	if old == nil || !due.SameTickTimes(old.ScheduleSpec.Public(), spec.Public()) {
		cmd.TickCursor = now
		if old != nil {
			cmd.TickCursor = max(now, old.TickCursor) // never move the cursor back, or a tick could fire twice
		}
		cmd.NextTickAt = due.NextTick(rule, cmd.TickCursor)
	}
	return cmd, nil
}

func (h *Handler) deleteSchedule(x *rest.Exchange) error {
	return h.Commit(x, &command.DeleteSchedule{Name: x.Name, ExpectedRev: x.Precondition.ExpectedRev}, nil)
}

// revision implements rest.Route.Revision.
func (h *Handler) revision(x *rest.Exchange) uint64 {
	if row, err := h.Machine.Schedule(x.Key()); err == nil {
		return row.Rev
	}
	return 0
}
