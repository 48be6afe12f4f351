package health

import (
	"cmp"
	"context"
	"fmt"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

// minFailedAttempts is how often a delivery must fail before it is reported.
const minFailedAttempts = 2

// DeliveryConditionID returns the ID of an alert's delivery_failing condition.
func DeliveryConditionID(a *model.Alert) string {
	return api.ConditionDeliveryFailing + "/" + cmp.Or(a.Namespace, job.DefaultNamespace) + "/" + a.Name
}

// checkDeliveries reports the alerts whose message cannot be delivered, and those that would not be
// permitted to send one.
func (c *Checker) checkDeliveries(_ context.Context, n *namespace) error {
	for _, a := range n.alerts {
		found := api.Condition{ID: DeliveryConditionID(a), Kind: api.ConditionDeliveryFailing, Severity: api.SeverityWarning}
		switch d, denied := a.State.PendingDelivery(), access.CheckAlert(c.cfg.Machine, a); {
		case denied != nil:
			found.Cause = fmt.Sprintf("Alert %s is not permitted to send messages.", a.Name)
			found.Fix = denied.Message + "."
		case d != nil && d.Attempts >= minFailedAttempts:
			// The receiver's error is left out, because it can quote a message about other namespaces.
			found.Since = d.CreatedAt
			found.Cause = fmt.Sprintf("Alert %s has failed %d times to deliver a message to channel %s.", a.Name, d.Attempts, a.Channel)
			found.Fix = fmt.Sprintf("See the error with %s, and repair the channel or its receiver. The message is retried automatically.", n.command("alert deliveries %s", a.Name))
		default:
			continue
		}
		n.add(found)
	}
	return nil
}

// LatestScheduleFailure describes the latest failure of s, even if s has succeeded since or is no longer
// active. The result has the ID of the schedule's schedule_failing condition, and Since is the time of the failure.
func LatestScheduleFailure(m *fsm.Machine, s *model.Schedule) (api.Condition, bool) {
	last := s.OutcomesOrZero().LastFailure
	if last == nil {
		return api.Condition{}, false
	}
	c := newScheduleCondition(api.ConditionScheduleFailing, s)
	if t := m.Type(model.KeyOf(s.Namespace, s.Template.Type)); t != nil {
		c.Queue = access.ScheduleTarget(s.Namespace, &s.ScheduleSpec, t.Defaults).Queue
	}
	c.Since, c.Job, c.Run = last.FinishedAt, last.Job, last.Run
	c.Cause = fmt.Sprintf("Schedule %s failed: %s.", s.Name, cmp.Or(s.Outcomes.LastError, "the result is "+last.State))
	c.Fix = "See its results with " + scheduleCommand("show", s) + "."
	return c, true
}
