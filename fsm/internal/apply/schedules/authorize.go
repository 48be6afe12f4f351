package schedules

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
)

// Authorize rejects a client's command unless the actor may operate the stored schedules that it
// names. A schedule may have been created or replaced since a node authorized the request.
func (a *Applier) Authorize(cmd command.Command) *job.Error {
	for _, name := range operatedSchedules(cmd) {
		schedule := a.rows.Row(a.NamespacedKey(name))
		if schedule == nil {
			if owner, ok := cmd.(*command.SetResourceOwner); ok && owner.Set != "" {
				return fact.ScheduleNotFound.Reject() // the set would claim the next schedule with this name
			}
			continue
		}

		actor := a.PrincipalNamed(a.Actor)
		if !actor.Can(access.Operate, a.outcomes.scheduleTarget(schedule)) {
			return actor.DeniedFor(access.Operate, fact.AuditSchedule.Text(name))
		}
	}
	return nil
}

func operatedSchedules(c command.Command) []string {
	switch c := c.(type) {
	case *command.SetSchedule:
		return []string{c.Name}
	case *command.DeleteSchedule:
		return []string{c.Name}
	case *command.PauseSchedule:
		return []string{c.Name}
	case *command.PauseSchedules:
		return c.Names
	case *command.TriggerSchedule:
		return []string{c.Schedule}
	case *command.SetResourceOwner:
		if c.ResourceKind == "schedule" {
			return []string{c.Name}
		}
	}
	return nil
}
