package health

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
)

// A delivery is reported when it has failed minFailedAttempts times, or has waited for maxDeliveryAge.
const (
	minFailedAttempts = 2
	maxDeliveryAge    = job.Minute
)

// These suffixes follow DeliveryConditionID in the IDs of the conditions that an alert can send about itself.
const (
	DeletedSubjectSuffix  = "/subject"
	ClusterCoverageSuffix = "/cluster"
)

// DeliveryConditionID returns the ID of an alert's delivery_failing condition.
func DeliveryConditionID(a *model.Alert) string {
	return api.ConditionDeliveryFailing + "/" + model.NamespaceName(a.Namespace) + "/" + a.Name
}

// checkDeliveries reports the alerts whose message cannot be delivered, and those that would not be
// permitted to send one.
func (c *Checker) checkDeliveries(ctx context.Context, n *namespace) error {
	for _, a := range n.alerts {
		if err := ctx.Err(); err != nil {
			return err
		}
		c.checkClusterCoverage(n, a)
		c.checkAlertSubject(n, a)
		c.checkDelivery(n, a)
	}
	return nil
}

// checkDelivery reports the first obstacle to an alert's messages, if there is one.
func (c *Checker) checkDelivery(n *namespace, alert *model.Alert) {
	missingSecret := c.missingSecret(alert)
	channelProblem, known := c.ChannelError(alert)
	if !known {
		n.skip(api.ConditionDeliveryFailing)
	}
	mismatchedField, mismatch := ScheduleMismatch(c.cfg.Machine, alert)
	pending := alert.State.PendingDelivery()
	denied := access.CheckAlert(c.cfg.Machine, alert)

	found := api.Condition{
		ID:       DeliveryConditionID(alert),
		Kind:     api.ConditionDeliveryFailing,
		Severity: api.SeverityWarning,
	}
	switch {
	case denied != nil:
		found.Cause = fmt.Sprintf("Alert %s is not permitted to send messages.", alert.Name)
		setFix(&found, "%s", deniedFix(alert, denied))
	case missingSecret != "":
		found.Cause = fmt.Sprintf("Alert %s cannot send messages, because secret %s of channel %s does not exist.",
			alert.Name, missingSecret, alert.Channel)
		found.Fix = "Create it with " + Command(n.name, "secret set", missingSecret) + "."
	case channelProblem != "":
		found.Cause = fmt.Sprintf("Alert %s cannot send messages, because %s.", alert.Name, channelProblem)
		setFix(&found, "Correct the channel, its secrets or the node's flags, and then run %s against that node.",
			n.command(job.ActionTestChannel.On(alert.Channel)))
	case pending != nil && pending.Attempts >= minFailedAttempts:
		// The receiver's error is left out, because it can quote a message about other namespaces.
		found.Since = pending.CreatedAt
		found.Cause = fmt.Sprintf("Alert %s has failed %d times to deliver a message to channel %s.",
			alert.Name, pending.Attempts, alert.Channel)
		setFix(&found, "See the error with %s, and repair the channel or its receiver. The message is retried automatically.",
			n.command(job.ActionListDeliveries.On(alert.Name)))
	case pending != nil && n.now.Sub(pending.CreatedAt) >= maxDeliveryAge:
		found.Since = pending.CreatedAt
		found.Cause = fmt.Sprintf("Alert %s has waited %s to deliver a message to channel %s.",
			alert.Name, n.age(pending.CreatedAt), alert.Channel)
		setFix(&found, "Find the failing channels with %s, and repair their receivers. A receiver that hangs delays other messages.",
			n.command(job.ActionListAlerts.Action()))
	case pending != nil && followsPartialDelivery(&alert.State):
		found.Cause = fmt.Sprintf("The previous message of alert %s did not reach every recipient of channel %s.",
			alert.Name, alert.Channel)
		setFix(&found, "See the error with %s, and check the channel's recipients.",
			n.command(job.ActionListDeliveries.On(alert.Name)))
	case mismatchedField != "":
		found.Cause = fmt.Sprintf("Alert %s cannot fire, because schedule %s has changed.", alert.Name, alert.Schedule)
		setFix(&found, "Set the alert again. Its %s field %s.", mismatchedField, mismatch)
	default:
		return
	}
	n.add(found)
}

// followsPartialDelivery reports whether the latest delivery replaced one that was still failing for some recipients.
func followsPartialDelivery(s *model.AlertState) bool {
	return len(s.Deliveries) > 1 && s.Deliveries[1].State == job.DeliveryDelivered && s.Deliveries[1].Error != ""
}

// checkAlertSubject reports an alert whose schedule or workflow was deleted. The condition names the
// schedule, so that an alert on the schedule's conditions can send it.
func (c *Checker) checkAlertSubject(n *namespace, alert *model.Alert) {
	var subject string
	schedule, _ := c.cfg.Machine.Schedule(model.KeyOf(alert.Namespace, alert.Schedule))
	switch {
	case alert.Schedule != "" && schedule == nil && alert.NoSuccessFor == 0: // NoSuccessFor causes its own problem
		subject = "schedule " + alert.Schedule
	case alert.Workflow != "" && c.cfg.Machine.Workflow(model.KeyOf(alert.Namespace, alert.Workflow)) == nil:
		subject = "workflow " + alert.Workflow
	default:
		c.checkAlertGap(n, alert)
		return
	}

	found := api.Condition{
		ID:       DeliveryConditionID(alert) + DeletedSubjectSuffix,
		Kind:     api.ConditionDeliveryFailing,
		Severity: api.SeverityWarning,
		Schedule: alert.Schedule,
		Cause:    fmt.Sprintf("Alert %s watches nothing, because %s was deleted.", alert.Name, subject),
	}
	setFix(&found, "Create %s again. If the alert is no longer needed, run %s.",
		subject, n.command(job.ActionDeleteAlert.On(alert.Name)))
	n.add(found)
}

// deniedFix starts with the channel's destination, because restoring the permission sends problems there.
func deniedFix(a *model.Alert, denied *job.Error) job.Advice {
	return job.Advisef("First see where messages go with %s. %s.",
		job.ActionShowChannel.On(a.Channel).In(a.Namespace).AsCommand(), denied.Message)
}

// missingSecret returns the name of a deleted secret that an alert's channel needs, or "".
func (c *Checker) missingSecret(a *model.Alert) string {
	if channel := c.cfg.Machine.Channel(model.KeyOf(a.Namespace, a.Channel)); channel != nil {
		for _, name := range channel.SecretNames() {
			if c.cfg.Machine.Secret(model.KeyOf(a.Namespace, name)) == nil {
				return name
			}
		}
	}
	return ""
}

// checkClusterCoverage reports an alert that was meant to cover the cluster, but may report only on its
// namespace. The condition has its own ID, so that the alert itself can send it.
func (c *Checker) checkClusterCoverage(n *namespace, alert *model.Alert) {
	kinds := slices.Concat(alert.Conditions, alert.Events, alert.CustomEvents)
	isUnfiltered := alert.Schedule+alert.Queue+alert.Type+alert.Workflow == ""
	selectsCluster := isUnfiltered && (len(kinds) == 0 || slices.ContainsFunc(kinds, IsAboutCluster))
	if !selectsCluster || !alert.AuthorViewsCluster || access.CheckAlert(c.cfg.Machine, alert) != nil {
		return
	}

	if denied := access.CheckAlertForCluster(c.cfg.Machine, alert); denied != nil {
		found := api.Condition{
			ID:       DeliveryConditionID(alert) + ClusterCoverageSuffix,
			Kind:     api.ConditionDeliveryFailing,
			Severity: api.SeverityWarning,
			Cause:    fmt.Sprintf("Alert %s is not permitted to report problems of the cluster.", alert.Name),
		}
		setFix(&found, "%s To cover only the namespace, run %s as one of its operators.",
			deniedFix(alert, denied), Command(n.name, "alert set --keep-definition", alert.Name))
		n.add(found)
	}
}

// LatestScheduleFailure describes the latest failure of s, even if s has succeeded since or is no longer
// active. The result has the ID of the schedule's schedule_failing condition, and Since is the time of the failure.
func LatestScheduleFailure(m *fsm.Machine, s *model.Schedule) (api.Condition, bool) {
	last := s.OutcomesOrZero().LastFailure
	if last == nil {
		return api.Condition{}, false
	}

	c := newScheduleCondition(api.ConditionScheduleFailing, s)
	c.Queue = scheduleQueue(m, s)
	c.Since = last.FinishedAt
	c.Job = last.Job
	c.Run = last.Run
	c.Page = scheduleWorkPage(&c)
	c.Cause = "Schedule " + s.Name + " failed" + failureDetail(s.Outcomes)
	c.Error = textutil.SingleLine(s.Outcomes.LastError)
	setFix(&c, "See its results with %s.", scheduleCommand(job.ActionShowSchedule, s))
	return c, true
}

// LatestScheduleMiss is like LatestScheduleFailure, but for the schedule_missed condition.
func LatestScheduleMiss(m *fsm.Machine, s *model.Schedule) (api.Condition, bool) {
	tick := s.LastMiss
	if tick == nil {
		return api.Condition{}, false
	}

	c := newScheduleCondition(api.ConditionScheduleMissed, s)
	c.Queue = scheduleQueue(m, s)
	c.Since = s.LastMissAt
	c.Cause = fmt.Sprintf("Schedule %s missed %s, starting at %s.",
		s.Name, textutil.FormatCount(int64(tick.Count), "tick"), tick.Planned)
	if tick.Action == job.TickUnknown {
		c.Cause = unknownTicksText(s, tick) + "."
	}
	setFix(&c, "See why with %s.", scheduleCommand(job.ActionListTicks, s))
	return c, true
}

// ScheduleMismatch returns a field of an alert that its schedule, as it is now, cannot match, and an
// explanation. Both are "" if there is no such field.
func ScheduleMismatch(m *fsm.Machine, alert *model.Alert) (field, problem string) {
	s, _ := m.Schedule(model.KeyOf(alert.Namespace, alert.Schedule))
	if s == nil {
		return "", ""
	}

	target := access.ScheduleTarget(s.Namespace, &s.ScheduleSpec, m.TypeDefaults(s.Namespace, s.Template.Type))
	filters := []struct{ field, filter, actual string }{
		{"queue", alert.Queue, target.Queue},
		{"type", alert.Type, target.Type},
		{"workflow", alert.Workflow, target.Workflow},
	}
	for _, f := range filters {
		if f.filter != "" && f.filter != f.actual {
			return f.field, "never matches, because the schedule does not use it; remove this filter"
		}
	}

	// Accept a list such as job.failed,run.failed, which suits every schedule.
	hasOnly := func(prefix string) bool {
		return len(alert.Events) > 0 &&
			!slices.ContainsFunc(alert.Events, func(e string) bool { return !strings.HasPrefix(e, prefix) })
	}
	switch {
	case s.Workflow == "" && hasOnly("run."):
		return "events", "never matches, because the schedule starts no workflow runs; use job events"
	case s.Workflow != "" && hasOnly("job."):
		return "events", "never matches, because the schedule starts workflow runs; use run events, such as run.failed"
	}
	return "", ""
}
