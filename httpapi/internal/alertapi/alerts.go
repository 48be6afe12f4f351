package alertapi

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
)

// Handler serves the routes for alerts.
type Handler struct {
	*backend.Backend
	// ChannelError returns why the leader cannot use an alert's channel. It may be nil.
	ChannelError func(*model.Alert) (problem string, known bool)
}

// Resource returns the routes and documentation for a namespace's alerts.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "alerts",
		Doc: "Send a message to a channel when a health condition or an event occurs, and another one when the problem is resolved.",
		Routes: []rest.Route{
			{
				Pattern:     "GET /v1/alerts",
				OperationID: "listAlerts",
				Permission:  access.View,
				Summary:     "List alerts",
				Returns:     "The alerts.",
				CurlExample: `$ORRERY/v1/alerts`,
				Handler:     rest.Out(h.listAlerts),
			},
			{
				Pattern:      "PUT /v1/alerts/{name}",
				OperationID:  "putAlert",
				Permission:   access.Operate,
				Summary:      "Create or replace an alert",
				Description:  "Omitted fields are reset to their defaults. The alert keeps its mute, its undelivered message and the problems that it still selects.",
				MaxBodyBytes: maxBodyBytes,
				Revision:     h.revision,
				Returns:      "The alert was replaced.",
				Created:      "The alert was created.",
				CurlExample:  `-X PUT $ORRERY/v1/alerts/failures --json '{"channel":"ops","events":["job.failed","run.failed"]}'`,
				Handler:      backend.Put(h.Backend, h.getAlert, h.putAlert),
			},
			{
				Pattern:     "GET /v1/alerts/{name}",
				OperationID: "getAlert",
				Permission:  access.View,
				Summary:     "Get an alert",
				Cacheable:   true,
				Returns:     "The alert.",
				CurlExample: `$ORRERY/v1/alerts/failures`,
				Handler:     rest.Out(h.getAlert),
			},
			{
				Pattern:     "GET /v1/alerts/{name}/deliveries",
				OperationID: "listAlertDeliveries",
				Permission:  access.View,
				Summary:     "List an alert's latest deliveries",
				Returns:     "The deliveries.",
				CurlExample: `$ORRERY/v1/alerts/failures/deliveries`,
				Handler:     rest.Out(h.listDeliveries),
			},
			{
				Pattern:      "POST /v1/alerts/{name}/mute",
				OperationID:  "muteAlert",
				Permission:   access.Operate,
				Summary:      "Mute an alert",
				Description:  "Returns 409 if the new period would end a current or upcoming mute early; unmute the alert first. A muted alert sends only the resolutions of problems that it has already announced. When the mute ends, the alert reports the problems that remain.",
				MaxBodyBytes: maxBodyBytes,
				Returns:      "The alert.",
				CurlExample:  `$ORRERY/v1/alerts/failures/mute --json '{"for":"2h"}'`,
				Handler:      rest.InOut(h.muteAlert),
			},
			{
				Pattern:     "POST /v1/alerts/{name}/unmute",
				OperationID: "unmuteAlert",
				Permission:  access.Operate,
				Summary:     "Remove an alert's current or upcoming mute",
				Returns:     "The alert.",
				CurlExample: `-X POST $ORRERY/v1/alerts/failures/unmute`,
				Handler:     rest.Out(h.unmuteAlert),
			},
			{
				Pattern:     "DELETE /v1/alerts/{name}",
				OperationID: "deleteAlert",
				Permission:  access.Operate,
				Summary:     "Delete an alert",
				Description: "An undelivered message is discarded, and no recovery message is sent.",
				Revision:    h.revision,
				Returns:     "The alert was deleted.",
				CurlExample: `-X DELETE $ORRERY/v1/alerts/failures`,
				Handler:     rest.Do(h.deleteAlert),
			},
		},
	}
}

func (h *Handler) listAlerts(x *rest.Exchange) (*api.AlertList, error) {
	list := &api.AlertList{Alerts: []*api.Alert{}}
	for _, row := range h.Machine.Alerts() {
		if row.Namespace == x.Namespace {
			list.Alerts = append(list.Alerts, h.publicAlert(x.Principal, row))
		}
	}
	return list, nil
}

func (h *Handler) readAlert(x *rest.Exchange) (*model.Alert, error) {
	if row := h.Machine.Alert(x.Key()); row != nil {
		return row, nil
	}
	return nil, fsm.ErrNoAlert(x.Name)
}

func (h *Handler) getAlert(x *rest.Exchange) (*api.Alert, error) {
	row, err := h.readAlert(x)
	if err != nil {
		return nil, err
	}
	x.SetETagRevision(row.Rev)
	return h.publicAlert(x.Principal, row), nil
}

func (h *Handler) listDeliveries(x *rest.Exchange) (*api.AlertDeliveryList, error) {
	row, err := h.readAlert(x)
	if err != nil {
		return nil, err
	}
	list := &api.AlertDeliveryList{Deliveries: []*job.AlertDelivery{}}
	for i := range row.State.Deliveries {
		list.Deliveries = append(list.Deliveries, publicDelivery(x.Principal, &row.State.Deliveries[i]))
	}
	return list, nil
}

func (h *Handler) putAlert(x *rest.Exchange, body rest.Body[job.AlertSpec]) (*api.Alert, error) {
	spec, err := decodeSpec(body.RawJSON)
	if err != nil {
		return nil, err
	}
	if err := h.CatchUpOnce(x); err != nil {
		return nil, err
	}

	author := x.Principal
	spec.RunAs = cmp.Or(spec.RunAs, author.Name)
	row := &model.Alert{
		Namespace:          x.Namespace,
		Name:               x.Name,
		AlertSpec:          *spec,
		UpdatedBy:          author.Name,
		AuthorViewsCluster: author.Can(access.View, access.Cluster()),
	}

	rejection := cmp.Or(h.checkMatchesSchedule(row), h.checkWorkflowIsScheduled(row))
	denial := cmp.Or(
		h.checkMayChange(author, row.Key()),
		author.CheckRunAs(h.Machine, row.Namespace, row.RunAs),
		access.CheckAlert(h.Machine, row),
		h.checkKindsVisible(row),
		h.checkKeepsClusterConditions(row),
	)
	// A missing permission takes precedence over a validation error.
	if denial != nil {
		rejection = denial
	}

	cmd := &command.SetAlert{Name: x.Name, Precondition: x.Precondition, Spec: *spec}
	if err := h.Commit(x, cmd, rejection); err != nil {
		return nil, err
	}
	return h.getAlert(x)
}

// checkKindsVisible rejects an alert that names a condition or an event that it could never report.
func (h *Handler) checkKindsVisible(row *model.Alert) *job.Error {
	for _, kind := range slices.Concat(row.Conditions, row.Events) {
		if health.IsAboutCluster(kind) && !access.AlertViewsCluster(h.Machine, row) {
			return job.Errorf(job.Forbidden, access.CodeDenied, "%s is about the whole cluster, so you, the alert's identity and the channel's author need the %q permission for %s",
				kind, access.View, access.Cluster())
		}
	}
	if selectsOnlyCritical(row) && !access.AlertViewsCluster(h.Machine, row) {
		return job.Errorf(job.Forbidden, access.CodeDenied, "only conditions of the whole cluster are critical, so you, the alert's identity and the channel's author need the %q permission for %s",
			access.View, access.Cluster()).
			WithHint("lower the minimum severity")
	}
	return nil
}

// selectsOnlyCritical reports whether an alert selects only critical conditions, all of which are about the cluster.
func selectsOnlyCritical(a *model.Alert) bool {
	return a.MinSeverity == api.SeverityCritical && a.NoSuccessFor == 0
}

// checkMayChange keeps the operators of one namespace from replacing or deleting an alert that they could
// not have created, because it explicitly selects problems of the cluster.
func (h *Handler) checkMayChange(client access.Principal, key model.Key) *job.Error {
	old := h.Machine.Alert(key)
	if old == nil {
		return nil
	}
	namesClusterKind := slices.ContainsFunc(slices.Concat(old.Conditions, old.Events), health.IsAboutCluster)
	if namesClusterKind || selectsOnlyCritical(old) {
		return client.Check(access.View, access.Cluster())
	}
	return nil
}

// checkWorkflowIsScheduled rejects an alert that filters by a workflow and selects only conditions about
// schedules, if no schedule starts that workflow. Such an alert could never fire.
func (h *Handler) checkWorkflowIsScheduled(row *model.Alert) error {
	startsWorkflow := func(s *model.Schedule) bool { return s.Namespace == row.Namespace && s.Workflow == row.Workflow }
	isAboutRuns := func(kind string) bool { return !health.CanName(kind, "schedule") }
	needsSchedule := row.Workflow != "" && len(row.Conditions) > 0 && !slices.ContainsFunc(row.Conditions, isAboutRuns)
	if !needsSchedule || slices.ContainsFunc(h.Machine.Schedules(), startsWorkflow) {
		return nil
	}
	return rest.InvalidField("invalid_value", "/workflow", "never matches these conditions, because no schedule starts it; to report failed runs, use --condition runs_failing")
}

// checkKeepsClusterConditions rejects an edit after which an alert would still select the cluster's
// conditions, but would no longer be allowed to report them.
func (h *Handler) checkKeepsClusterConditions(row *model.Alert) *job.Error {
	old := h.Machine.Alert(row.Key())
	reported := old != nil && selectsClusterConditions(old) && access.AlertViewsCluster(h.Machine, old)
	if !reported || !selectsClusterConditions(row) || access.AlertViewsCluster(h.Machine, row) {
		return nil
	}
	return job.Errorf(job.Forbidden, access.CodeDenied, "the alert would stop reporting cluster conditions such as node_down, because you, its identity or the channel's author lack the %q permission for %s",
		access.View, access.Cluster()).
		WithHint("ask someone with that permission to save it, or list the conditions that it should report")
}

// selectsClusterConditions reports whether an alert selects any condition about the whole cluster,
// either by name or because it selects all conditions. A filter on a schedule, queue, type or workflow
// excludes those conditions.
func selectsClusterConditions(a *model.Alert) bool {
	if cmp.Or(a.Schedule, a.Queue, a.Type, a.Workflow) != "" {
		return false
	}
	selectsAll := len(a.Conditions) == 0 && !a.WatchesEvents()
	return selectsAll || slices.ContainsFunc(a.Conditions, health.IsAboutCluster)
}

// checkMatchesSchedule rejects filters, events and deadlines that the alert's schedule, as it is now, cannot match.
func (h *Handler) checkMatchesSchedule(row *model.Alert) error {
	if field, problem := health.ScheduleMismatch(h.Machine, row); field != "" {
		return rest.InvalidField("invalid_value", "/"+field, problem)
	}

	schedule, _ := h.Machine.Schedule(model.KeyOf(row.Namespace, row.Schedule))
	if schedule == nil || row.NoSuccessFor <= 0 {
		return nil
	}
	if gap := health.LongestGap(schedule, h.Machine.Now()); row.NoSuccessFor <= gap {
		problem := fmt.Sprintf("is %s, but the ticks of schedule %s can be %s apart; use %s",
			row.NoSuccessFor, schedule.Name, gap, health.SuggestNoSuccessFor(gap))
		return rest.InvalidField("invalid_value", "/no_success_for", problem)
	}
	return nil
}

func (h *Handler) deleteAlert(x *rest.Exchange) error {
	if err := h.checkMaySilence(x); err != nil {
		return err
	}
	return h.Commit(x, &command.DeleteAlert{Name: x.Name, Precondition: x.Precondition}, nil)
}

func (h *Handler) muteAlert(x *rest.Exchange, body rest.Body[api.AlertMute]) (*api.Alert, error) {
	from, until, err := decodeMute(body.RawJSON, h.Machine.Now())
	if err != nil {
		return nil, err
	}
	return h.setMute(x, from, until)
}

func (h *Handler) unmuteAlert(x *rest.Exchange) (*api.Alert, error) { return h.setMute(x, 0, 0) }

func (h *Handler) setMute(x *rest.Exchange, from, until job.Time) (*api.Alert, error) {
	if err := h.checkMaySilence(x); err != nil {
		return nil, err
	}
	if err := h.Commit(x, &command.MuteAlert{Name: x.Name, From: from, Until: until}, h.checkKeepsMute(x, from, until)); err != nil {
		return nil, err
	}
	return h.getAlert(x)
}

// checkKeepsMute rejects a mute that does not cover the rest of the alert's current or upcoming one,
// because an alert has only one.
func (h *Handler) checkKeepsMute(x *rest.Exchange, from, until job.Time) error {
	old, now := h.Machine.Alert(x.Key()), h.Machine.Now()
	isUnmute := until == 0
	if isUnmute || old == nil || old.MutedUntil <= now {
		return nil
	}
	if from <= max(old.MutedFrom, now) && until >= old.MutedUntil {
		return nil
	}
	return job.Errorf(job.Conflict, "already_muted", "alert %s is already muted from %s until %s", x.Name, old.MutedFrom, old.MutedUntil).
		WithHint("choose a period that includes this one, or unmute the alert first")
}

// checkMaySilence keeps the operators of one namespace from deleting or muting an alert that covers the
// cluster. It is stricter than checkMayChange: it also protects an alert that covers the cluster only
// because it selects all conditions, provided that its author could view the cluster.
func (h *Handler) checkMaySilence(x *rest.Exchange) error {
	if err := h.CatchUpOnce(x); err != nil {
		return err
	}
	if err := h.checkMayChange(x.Principal, x.Key()); err != nil {
		return err
	}
	if old := h.Machine.Alert(x.Key()); old != nil && selectsClusterConditions(old) && old.AuthorViewsCluster {
		if err := x.Principal.Check(access.View, access.Cluster()); err != nil {
			return err
		}
	}
	return nil
}

// publicAlert returns the alert with the problems that the client may view.
func (h *Handler) publicAlert(client access.Principal, row *model.Alert) *api.Alert {
	alert := &api.Alert{
		Name:      row.Name,
		Rev:       row.Rev,
		AlertSpec: *row.Public(),
		Status:    api.AlertOK,
		Problems:  []*job.AlertProblem{},
		UpdatedAt: row.UpdatedAt,
		UpdatedBy: row.UpdatedBy,
	}

	for i := range row.State.Problems {
		problem := &row.State.Problems[i]
		target := access.Target{Namespace: problem.Namespace}
		isClusterWide := problem.Namespace == "" || (problem.Overflow && row.AllNamespaces)
		if isClusterWide {
			target = access.Cluster()
		}
		if problem.ResolvedAt == 0 && client.Can(access.View, target) {
			alert.Status = api.AlertFiring
			alert.Problems = append(alert.Problems, problem.Public())
		}
	}

	now := h.Machine.Now()
	if now < row.MutedUntil {
		alert.MutedFrom, alert.MutedUntil = row.MutedFrom, row.MutedUntil
	}
	if row.IsMuted(now) {
		alert.Status = api.AlertMuted
	}

	if len(row.State.Deliveries) > 0 {
		alert.LastDelivery = publicDelivery(client, &row.State.Deliveries[0])
	}

	if err := access.CheckAlert(h.Machine, row); err != nil {
		alert.Error = err.Message
	} else if h.ChannelError != nil {
		alert.Error, _ = h.ChannelError(row)
	}
	return alert
}

func publicDelivery(client access.Principal, row *model.AlertDelivery) *job.AlertDelivery {
	d := row.Public()
	if row.ClusterWide && !client.Can(access.View, access.Cluster()) {
		d.Title, d.Error = "", "" // a receiver's error can quote the message
	}
	return d
}

// revision implements rest.Route.Revision.
func (h *Handler) revision(x *rest.Exchange) uint64 {
	if row := h.Machine.Alert(x.Key()); row != nil {
		return row.Rev
	}
	return 0
}
