package scheduleapi

import (
	"context"
	"strconv"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// admitScheduleTarget validates the work that a schedule starts on each tick. If the schedule
// creates jobs, it validates the job template and returns nil. If the schedule starts a workflow,
// it validates the workflow's name and input. It then returns the spec of the workflow run that a
// tick would start now. It checks no permissions. old is the stored schedule, or nil.
func (h *Handler) admitScheduleTarget(
	ctx context.Context, namespace string, spec *model.ScheduleSpec, old *model.Schedule,
) (*model.RunSpec, error) {
	if spec.Workflow != "" {
		return h.runSpecForSchedule(ctx, namespace, spec)
	}

	// An older node would not store the field, and the ticks would later take the options that it turns off.
	if len(spec.Template.Without) > 0 {
		if err := h.CheckWithoutSupported(ctx); err != nil {
			return nil, err
		}
	}

	var stored *model.Template
	if old != nil {
		stored = &old.Template
	}
	path := rest.FieldPath{ParentPointer: "/template"}
	// The local principal has every permission, so only the validity of the template is checked.
	return nil, h.SubmitHandler.AdmitTemplate(admission.Tick, access.Local(), namespace, &spec.Template, stored, path)
}

// requireOnTarget checks the client's permission for the job or workflow that spec starts.
func (h *Handler) requireOnTarget(x *rest.Exchange, required access.Permission, spec *model.ScheduleSpec) error {
	spec = h.Admitter.WithCurrentTask(x.Namespace, spec)
	target := h.ScheduleTarget(x.Namespace, spec)
	err := x.Require(required, target)
	queueInSpec := access.ScheduleTarget(x.Namespace, spec, nil).Queue // without the job type's defaults
	usesDefaultQueue := target.Queue != queueInSpec
	if err != nil && usesDefaultQueue {
		target.Queue = "" // do not name the queue, because the client may not be allowed to see the type's defaults
		return x.Principal.DeniedFor(required, "the default queue of "+target.String())
	}
	return err
}

// authorizeStart checks that the client may operate the schedule spec, and could start its job or run
// directly.
func (h *Handler) authorizeStart(x *rest.Exchange, spec *model.ScheduleSpec) error {
	if err := h.requireOnTarget(x, access.Operate, spec); err != nil {
		return err
	}
	if denied := h.Admitter.CheckSchedule(x.Principal, x.Namespace, spec); denied != nil {
		return denied
	}
	return nil
}

// authorizeRunAs checks that the client may name the identity in spec.RunAs, and that the identity may
// start the schedule's job or run.
func (h *Handler) authorizeRunAs(x *rest.Exchange, spec *model.ScheduleSpec) error {
	if spec.RunAs == "" {
		return nil
	}
	if err := h.CatchUpOnce(x); err != nil { // the identity may be new
		return err
	}

	if denied := x.Principal.CheckRunAs(h.Machine, x.Namespace, spec.RunAs); denied != nil {
		return denied
	}
	if denied := h.Admitter.CheckSchedule(access.Resolve(h.Machine, spec.RunAs), x.Namespace, spec); denied != nil {
		return denied
	}
	return nil
}

// newRunScheduleCommand returns the command that triggers a stored schedule manually. It first
// checks that the job or workflow run that the schedule would create is still valid. The state
// machine checks the permissions of the schedule's identity.
func (h *Handler) newRunScheduleCommand(x *rest.Exchange, row *model.Schedule, reason string) (*command.TriggerSchedule, error) {
	spec := row.ScheduleSpec
	if err := h.authorizeStart(x, &spec); err != nil {
		return nil, err
	}
	run, err := h.admitScheduleTarget(x.Context(), x.Namespace, &spec, row)
	if err != nil {
		return nil, err
	}

	return &command.TriggerSchedule{
		Schedule:     row.Name,
		ExpectedRev:  row.Rev,
		Reason:       reason,
		RunSpec:      run,
		TemplateKeys: command.TemplateKeysIfChanged(&row.Template, &spec.Template),
	}, nil
}

// admitBackfill prepares a trigger for several ticks. Their jobs would be duplicates if they took unique from their task.
func (h *Handler) admitBackfill(row *model.Schedule, trigger *command.TriggerSchedule) error {
	if row.Workflow != "" {
		return nil
	}
	template := row.Template
	path := rest.FieldPath{ParentPointer: "/template"}
	err := h.SubmitHandler.AdmitTemplate(admission.Backfill, access.Local(), row.Namespace, &template, &row.Template, path)
	trigger.TemplateKeys = command.TemplateKeysIfChanged(&row.Template, &template)
	return err
}

// runSpecForSchedule returns the spec of the workflow run that a tick would start now.
func (h *Handler) runSpecForSchedule(ctx context.Context, namespace string, s *model.ScheduleSpec) (*model.RunSpec, error) {
	spec, err := h.Definitions.NewRunSpec(ctx, namespace, s.Workflow, 0, s.Input)
	if job.KindOf(err) == job.NotFound {
		return nil, rest.InvalidField("invalid_value", "/workflow", strconv.Quote(s.Workflow)+" does not exist")
	}
	return spec, runapi.InputError(rest.FieldPath{}, err)
}
