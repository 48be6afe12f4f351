package alertapi

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/health"
)

// Handler serves the routes for alerts.
type Handler struct {
	Backend *backend.Backend
	Machine *fsm.Machine
	// ChannelError returns why the leader cannot use an alert's channel. It may be nil.
	ChannelError func(*model.Alert) (problem string, known bool)
}

// Resource returns the routes and documentation for a namespace's alerts.
func (h *Handler) Resource() rest.Resource {
	alert := reflect.TypeFor[api.Alert]()
	return rest.Resource{
		Tag: "alerts",
		Doc: "Send a message to a channel when a health condition or an event occurs, and another one when the problem is resolved.",
		Routes: []rest.Route{
			{
				Method: http.MethodGet, Path: "/v1/alerts", OperationID: "listAlerts", Tag: "alerts", Permission: access.View,
				Summary:          "List alerts",
				Params:           backend.ConsistencyParams(),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The alerts.", JSONBodyType: reflect.TypeFor[api.AlertList]()}},
				CurlExample:      `$ORRERY/v1/alerts`,
				Handle:           h.listAlerts,
			},
			{
				Method: http.MethodPut, Path: "/v1/alerts/{name}", OperationID: "putAlert", Tag: "alerts", Permission: access.Operate,
				Summary:         "Create or replace an alert",
				Description:     "Omitted fields are reset to their defaults. The alert keeps its undelivered message and the problems that it still selects.",
				Params:          []rest.Param{rest.RequestIDParam()},
				RequestBodyType: reflect.TypeFor[job.AlertSpec](),
				SuccessResponses: []rest.ResponseSpec{
					{Status: http.StatusCreated, Doc: "The alert was created.", JSONBodyType: alert},
					{Status: http.StatusOK, Doc: "The alert was replaced.", JSONBodyType: alert},
				},
				ErrorStatuses: []int{http.StatusConflict},
				CurlExample:   `-X PUT $ORRERY/v1/alerts/failures --json '{"channel":"ops","events":["job.failed","run.failed"]}'`,
				Handle:        rest.WithPathParam(pathAlert, h.putAlert),
			},
			{
				Method: http.MethodGet, Path: "/v1/alerts/{name}", OperationID: "getAlert", Tag: "alerts", Permission: access.View,
				Summary:          "Get an alert",
				Params:           backend.ConsistencyParams(),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The alert.", JSONBodyType: alert}},
				ErrorStatuses:    []int{http.StatusNotFound},
				CurlExample:      `$ORRERY/v1/alerts/failures`,
				Handle:           rest.WithPathParam(pathAlert, h.getAlert),
			},
			{
				Method: http.MethodGet, Path: "/v1/alerts/{name}/deliveries", OperationID: "listAlertDeliveries", Tag: "alerts", Permission: access.View,
				Summary:          "List an alert's latest deliveries",
				Params:           backend.ConsistencyParams(),
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The deliveries.", JSONBodyType: reflect.TypeFor[api.AlertDeliveryList]()}},
				ErrorStatuses:    []int{http.StatusNotFound},
				CurlExample:      `$ORRERY/v1/alerts/failures/deliveries`,
				Handle:           rest.WithPathParam(pathAlert, h.listDeliveries),
			},
			{
				Method: http.MethodDelete, Path: "/v1/alerts/{name}", OperationID: "deleteAlert", Tag: "alerts", Permission: access.Operate,
				Summary:          "Delete an alert",
				Description:      "An undelivered message is discarded, and no recovery message is sent.",
				Params:           []rest.Param{rest.RequestIDParam()},
				SuccessResponses: []rest.ResponseSpec{{Status: http.StatusNoContent, Doc: "The alert was deleted."}},
				ErrorStatuses:    []int{http.StatusNotFound},
				CurlExample:      `-X DELETE $ORRERY/v1/alerts/failures`,
				Handle:           rest.WithPathParam(pathAlert, h.deleteAlert),
			},
		},
	}
}

func pathAlert(r *http.Request) (string, error) { return rest.ParsePathName(r, "name", "an alert") }

func (h *Handler) listAlerts(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	list := &api.AlertList{Alerts: []*api.Alert{}}
	for _, row := range h.Machine.Alerts() {
		if row.Namespace == response.Namespace {
			list.Alerts = append(list.Alerts, h.publicAlert(response.Principal, row))
		}
	}
	return response.WriteJSON(http.StatusOK, list)
}

func (h *Handler) readAlert(response *rest.Response, r *http.Request, q *rest.Query, name string) (*model.Alert, error) {
	if err := h.Backend.PrepareJSONRead(response, r, q); err != nil {
		return nil, err
	}
	if row := h.Machine.Alert(response.NamespacedKey(name)); row != nil {
		return row, nil
	}
	return nil, fsm.ErrNoAlert(name)
}

func (h *Handler) getAlert(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	row, err := h.readAlert(response, r, q, name)
	if err != nil {
		return err
	}
	return response.WriteJSON(http.StatusOK, h.publicAlert(response.Principal, row))
}

func (h *Handler) listDeliveries(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	row, err := h.readAlert(response, r, q, name)
	if err != nil {
		return err
	}
	list := &api.AlertDeliveryList{Deliveries: []*job.AlertDelivery{}}
	for i := range row.State.Deliveries {
		list.Deliveries = append(list.Deliveries, publicDelivery(response.Principal, &row.State.Deliveries[i]))
	}
	return response.WriteJSON(http.StatusOK, list)
}

func (h *Handler) putAlert(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	spec, err := decodeSpec(response, r)
	if err != nil {
		return err
	}
	if err := h.Backend.CatchUpOnce(r.Context(), response); err != nil {
		return err
	}
	by := response.Principal
	spec.RunAs = cmp.Or(spec.RunAs, by.Name)
	row := &model.Alert{Namespace: response.Namespace, Name: name, AlertSpec: *spec, UpdatedBy: by.Name, AuthorViewsCluster: by.Can(access.View, access.Cluster())}
	rejection := cmp.Or(h.checkMatchesSchedule(row), h.checkWorkflowIsScheduled(row))
	if err := cmp.Or(h.checkMayChange(by, row.Key()), by.CheckRunAs(h.Machine, row.Namespace, row.RunAs), access.CheckAlert(h.Machine, row), h.checkKindsVisible(row), h.checkKeepsClusterConditions(row)); err != nil {
		rejection = err
	}
	result, err := h.Backend.ProposeChecked(response, r, 0, &command.SetAlert{Name: name, Spec: *spec}, rejection)
	if err != nil {
		return err
	}
	status := http.StatusCreated
	if result.Existing {
		status = http.StatusOK
	}
	row.UpdatedAt = h.Machine.Now() // row is the response if the alert has already been deleted
	return response.WriteJSON(status, h.publicAlert(by, cmp.Or(h.Machine.Alert(row.Key()), row)))
}

// checkKindsVisible rejects an alert that names a condition or an event that it could never report.
func (h *Handler) checkKindsVisible(row *model.Alert) *job.Error {
	for _, kind := range slices.Concat(row.Conditions, row.Events) {
		if health.IsAboutCluster(kind) && !access.AlertViewsCluster(h.Machine, row) {
			return job.Errorf(job.Forbidden, access.CodeDenied, "%s is about the whole cluster, so you, the alert's identity and the channel's author need the %q permission for %s", kind, access.View, access.Cluster())
		}
	}
	if row.MinSeverity == api.SeverityCritical && row.NoSuccessFor == 0 && !access.AlertViewsCluster(h.Machine, row) {
		return job.Errorf(job.Forbidden, access.CodeDenied, "only conditions of the whole cluster are critical, so you, the alert's identity and the channel's author need the %q permission for %s", access.View, access.Cluster()).
			WithHint("lower the minimum severity")
	}
	return nil
}

// checkMayChange keeps the operators of one namespace from replacing or deleting an alert that they could
// not have created, because it explicitly selects problems of the cluster.
func (h *Handler) checkMayChange(by access.Principal, key model.Key) *job.Error {
	old := h.Machine.Alert(key)
	if old == nil {
		return nil
	}
	if slices.ContainsFunc(slices.Concat(old.Conditions, old.Events), health.IsAboutCluster) || old.MinSeverity == api.SeverityCritical && old.NoSuccessFor == 0 {
		return by.Check(access.View, access.Cluster())
	}
	return nil
}

// checkWorkflowIsScheduled rejects an alert that selects only the schedule conditions of a workflow that
// has no schedule.
func (h *Handler) checkWorkflowIsScheduled(row *model.Alert) error {
	startsWorkflow := func(s *model.Schedule) bool { return s.Namespace == row.Namespace && s.Workflow == row.Workflow }
	if row.Workflow == "" || row.WatchesEvents() || slices.Contains(row.Conditions, api.ConditionApprovalsPending) || slices.ContainsFunc(h.Machine.Schedules(), startsWorkflow) {
		return nil
	}
	return rest.InvalidField("invalid_value", "/workflow", "never matches these conditions, because no schedule starts it; to report failed runs, use --event run.failed")
}

// checkKeepsClusterConditions rejects an edit after which an alert would still select the cluster's
// conditions, but would no longer be allowed to report them.
func (h *Handler) checkKeepsClusterConditions(row *model.Alert) *job.Error {
	old := h.Machine.Alert(row.Key())
	if old == nil || !selectsClusterConditions(old) || !selectsClusterConditions(row) ||
		!access.AlertViewsCluster(h.Machine, old) || access.AlertViewsCluster(h.Machine, row) {
		return nil
	}
	return job.Errorf(job.Forbidden, access.CodeDenied, "the alert would stop reporting cluster conditions such as node_down, because you, its identity or the channel's author lack the %q permission for %s", access.View, access.Cluster()).
		WithHint("ask someone with that permission to save it, or list the conditions that it should report")
}

func selectsClusterConditions(a *model.Alert) bool {
	if cmp.Or(a.Schedule, a.Queue, a.Type, a.Workflow) != "" {
		return false
	}
	return len(a.Conditions) == 0 && !a.WatchesEvents() || slices.ContainsFunc(a.Conditions, health.IsAboutCluster)
}

// checkMatchesSchedule rejects filters and events that the alert's schedule, as it is now, cannot match.
func (h *Handler) checkMatchesSchedule(row *model.Alert) error {
	if field, problem := health.ScheduleMismatch(h.Machine, row); field != "" {
		return rest.InvalidField("invalid_value", "/"+field, problem)
	}
	return nil
}

func (h *Handler) deleteAlert(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	if err := h.Backend.CatchUpOnce(r.Context(), response); err != nil {
		return err
	}
	if err := h.checkMayChange(response.Principal, response.NamespacedKey(name)); err != nil {
		return err
	}
	if old := h.Machine.Alert(response.NamespacedKey(name)); old != nil && selectsClusterConditions(old) && old.AuthorViewsCluster {
		if err := response.Principal.Check(access.View, access.Cluster()); err != nil {
			return err
		}
	}
	return h.Backend.ProposeAndWriteNoContent(response, r, &command.DeleteAlert{Name: name})
}

// publicAlert returns the alert with the problems that the client may view.
func (h *Handler) publicAlert(client access.Principal, row *model.Alert) *api.Alert {
	a := &api.Alert{Name: row.Name, AlertSpec: *row.Public(), Status: api.AlertOK, Problems: []*job.AlertProblem{}, UpdatedAt: row.UpdatedAt, UpdatedBy: row.UpdatedBy}
	for i := range row.State.Problems {
		p := &row.State.Problems[i]
		target := access.Target{Namespace: p.Namespace}
		if p.Namespace == "" || p.Overflow && row.AllNamespaces {
			target = access.Cluster()
		}
		if p.ResolvedAt == 0 && client.Can(access.View, target) {
			a.Status, a.Problems = api.AlertFiring, append(a.Problems, p.Public())
		}
	}
	if len(row.State.Deliveries) > 0 {
		a.LastDelivery = publicDelivery(client, &row.State.Deliveries[0])
	}
	if err := access.CheckAlert(h.Machine, row); err != nil {
		a.Error = err.Message
	} else if h.ChannelError != nil {
		a.Error, _ = h.ChannelError(row)
	}
	return a
}

func publicDelivery(client access.Principal, row *model.AlertDelivery) *job.AlertDelivery {
	d := row.Public()
	if row.ClusterWide && !client.Can(access.View, access.Cluster()) {
		d.Title, d.Error = "", "" // a receiver's error can quote the message
	}
	return d
}
