package identityapi

import (
	"cmp"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// checkInheritsNothing rejects a new identity if definitions still run as a deleted one with the same name.
// They would start to work again, with the permissions of someone who has never seen them.
func (h *Handler) checkInheritsNothing(x *rest.Exchange) error {
	if h.Machine.Identity(x.Name) != nil {
		return nil
	}

	var inherited []string
	check := func(identity, kind, namespace, name string) {
		if identity == x.Name {
			inherited = append(inherited, kind+" "+model.NamespaceName(namespace)+"/"+name)
		}
	}
	for _, schedule := range h.Machine.Schedules() {
		check(schedule.ResponsibleIdentity(), "schedule", schedule.Namespace, schedule.Name)
	}
	for _, alert := range h.Machine.Alerts() {
		check(cmp.Or(alert.RunAs, alert.UpdatedBy), "alert", alert.Namespace, alert.Name)
	}
	for _, workflow := range h.Machine.Workflows() {
		latest, err := h.Machine.WorkflowVersion(x.Context(), workflow.Key(), workflow.Version)
		if err != nil {
			return err
		}
		if latest != nil {
			check(latest.RunAs, "workflow", workflow.Namespace, workflow.Name)
		}
	}

	if len(inherited) == 0 {
		return nil
	}
	return job.Errorf(job.Conflict, "identity_name_in_use", "a new identity %s would take over from a deleted one: %s", x.Name, textutil.ListNames(inherited)).
		WithHint("choose another name, or first delete these definitions or set their run_as to another identity")
}
