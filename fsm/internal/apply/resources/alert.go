package resources

import (
	"cmp"
	"slices"
	"strings"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// alertApplier owns the definitions and states of alerts.
type alertApplier struct {
	*entry.Context
	rows         entry.Table[model.Alert]
	findChannel  entry.Lookup[model.Channel]
	findSchedule entry.Lookup[model.Schedule]
	findWorkflow entry.Lookup[model.Workflow]

	owners *store.Owners
}

func (a *alertApplier) commands() []entry.Handler {
	return []entry.Handler{
		entry.WithResult(a.setAlert),
		entry.NoResult(a.deleteAlert),
		entry.NoResult(a.muteAlert),
		entry.NoResult(a.advanceAlert),
	}
}

// setAlert creates an alert or replaces its definition. An existing alert keeps its state and stays muted.
func (a *alertApplier) setAlert(c *command.SetAlert, r *command.Result) *job.Error {
	viewsCluster := func(name string) bool { return a.PrincipalNamed(name).Can(access.View, access.Cluster()) }
	next := &model.Alert{
		Namespace:          a.Namespace,
		Name:               c.Name,
		AlertSpec:          c.Spec,
		UpdatedAt:          a.Now,
		UpdatedBy:          a.Actor,
		Version:            a.Index,
		Rev:                a.Index,
		AuthorViewsCluster: viewsCluster(a.Actor) && viewsCluster(c.Spec.RunAs),
	}

	old := a.rows.Row(next.Key())
	if err := cmp.Or(a.checkMayChangeAlerts(old, next), a.checkAlertReferences(&c.Spec)); err != nil {
		return err
	}
	if err := entry.CheckPrecondition(c.Precondition, "alert", c.Name, entry.CopyOrZero(old).Rev); err != nil {
		return err
	}

	r.Existing = old != nil
	if r.Existing {
		next.State = old.State
		next.Version = max(old.Version+1, a.Index)
		next.MutedFrom = old.MutedFrom
		next.MutedUntil = old.MutedUntil
	} else if entry.CountInNamespace(a.rows, a.Namespace) >= job.MaxAlertsPerNamespace {
		return fact.TooManyAlerts.Reject(job.MaxAlertsPerNamespace)
	}

	// Do not report events or failures from before the alert began to watch for them.
	if old == nil || !old.WatchesEvents() {
		next.State.Cursor = a.Index
	}
	if old == nil {
		next.State.FailuresThrough = a.LeaderClock
	}
	a.rows.Put(next.Key(), next)
	return nil
}

// checkMayChangeAlerts keeps the operators of one namespace from creating, redirecting or deleting an
// alert that covers all namespaces. It ignores nil alerts.
func (a *alertApplier) checkMayChangeAlerts(alerts ...*model.Alert) *job.Error {
	if !slices.ContainsFunc(alerts, func(x *model.Alert) bool { return x != nil && x.AllNamespaces }) {
		return nil
	}
	return a.PrincipalNamed(a.Actor).Check(access.Operate, access.Cluster())
}

// checkAlertReferences rejects a channel, schedule or workflow that does not exist. Queues and job
// types are not checked, because they exist only after their first use.
func (a *alertApplier) checkAlertReferences(spec *model.AlertSpec) *job.Error {
	if a.findChannel(a.NamespacedKey(spec.Channel)) == nil {
		return fact.UnknownAlertChannel.Reject(spec.Channel)
	}
	schedule := a.findSchedule(a.NamespacedKey(spec.Schedule))
	if schedule == nil && spec.Schedule != "" {
		return fact.UnknownAlertSchedule.Reject(spec.Schedule)
	}
	if a.findWorkflow(a.NamespacedKey(spec.Workflow)) == nil && spec.Workflow != "" {
		return fact.UnknownAlertWorkflow.Reject(spec.Workflow)
	}
	if schedule != nil {
		return checkAlertMatchesSchedule(spec, schedule)
	}
	return nil
}

// checkAlertMatchesSchedule rejects an alert that selects only the jobs of a schedule that starts runs,
// or the reverse.
func checkAlertMatchesSchedule(spec *model.AlertSpec, schedule *model.Schedule) *job.Error {
	starts := job.KindJob
	neverStarts := job.KindRun
	unmatchableFilters := spec.Workflow
	if schedule.Workflow != "" {
		starts = job.KindRun
		neverStarts = job.KindJob
		unmatchableFilters = spec.Queue + spec.Type
	}

	canMatch := func(event string) bool { return !strings.HasPrefix(event, neverStarts+".") }
	if unmatchableFilters == "" && (len(spec.Events) == 0 || slices.ContainsFunc(spec.Events, canMatch)) {
		return nil
	}
	return fact.AlertNeverFires.Reject(neverStarts, spec.Schedule, starts)
}

// checkChannelUnused rejects the deletion of a channel that an alert sends to.
func (a *alertApplier) checkChannelUnused(channel string) *job.Error {
	var names []string
	usesChannel := func(alert *model.Alert) bool { return alert.Namespace == a.Namespace && alert.Channel == channel }
	for _, alert := range entry.RowsWhere(a.rows, usesChannel) {
		names = append(names, alert.Name)
	}
	if len(names) == 0 {
		return nil
	}
	return fact.ChannelInUse.Reject(channel, fact.Names(names))
}

func (a *alertApplier) deleteAlert(c *command.DeleteAlert) *job.Error {
	old := a.rows.Row(a.NamespacedKey(c.Name))
	if old == nil {
		return fact.AlertNotFound.Reject(c.Name)
	}
	if err := a.checkMayChangeAlerts(old); err != nil {
		return err
	}
	if err := entry.CheckPrecondition(c.Precondition, "alert", c.Name, old.Rev); err != nil {
		return err
	}

	a.rows.Remove(old.Key())
	a.owners.Remove("alert", a.Namespace, c.Name)
	return nil
}

func (a *alertApplier) muteAlert(c *command.MuteAlert) *job.Error {
	old := a.rows.Row(a.NamespacedKey(c.Name))
	if old == nil {
		return fact.AlertNotFound.Reject(c.Name)
	}
	if err := a.checkMayChangeAlerts(old); err != nil {
		return err
	}

	next := new(*old)
	next.MutedFrom = c.From
	next.MutedUntil = c.Until
	next.Version = max(old.Version+1, a.Index)
	a.rows.Put(next.Key(), next)
	return nil
}

// advanceAlert stores the state that the leader has computed for an alert, unless the alert has changed since.
// It emits no event, so an alert's own activity cannot trigger an alert.
func (a *alertApplier) advanceAlert(c *command.AdvanceAlert) *job.Error {
	old := a.rows.Row(a.NamespacedKey(c.Name))
	if old == nil || old.Version != c.ExpectedVersion {
		return fact.AlertChanged.Reject(c.Name)
	}

	next := new(*old)
	next.State = c.State
	next.Version = max(old.Version+1, a.Index)
	a.rows.Put(next.Key(), next)
	return nil
}
