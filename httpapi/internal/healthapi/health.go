package healthapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/scheduler/health"
)

// Handler serves /v1/health.
type Handler struct {
	*backend.Backend
	// Check returns the unfiltered report. If it is nil, every kind is unchecked.
	Check func(context.Context) api.HealthReport
}

// Resource returns the route for the health report.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Clusterwide: true,
		Tag:         "health",
		Doc:         "The problems that need an operator's attention.",
		Routes: []rest.Route{{
			Pattern:              "GET /v1/health",
			OperationID:          "getHealth",
			Permission:           access.Authenticated,
			ServedWithoutCluster: true,
			Summary:              "Get the health report",
			Description: "Returns the conditions that your roles allow you to view, merged by cause and ordered by impact. The report can be a few seconds old. " +
				"This endpoint works without a leader, and returns 200 even if there are problems.",
			Params:        []rest.Param{{Name: "namespace", Doc: "Omit the conditions of other namespaces. By default, the report covers every namespace that you can view."}},
			Returns:       "The report.",
			ErrorStatuses: []int{http.StatusNotFound},
			CurlExample:   `$ORRERY/v1/health`,
			Handler:       rest.Out(h.getHealth),
		}},
	}
}

func (h *Handler) getHealth(x *rest.Exchange) (*api.HealthReport, error) {
	p := x.Principal
	only, _ := x.Query.String("namespace")
	if !p.CanInAnyNamespace(access.View) || only != "" && !p.CanInPartOf(access.View, only) {
		return nil, p.Denied(access.View, access.Target{Namespace: textutil.Excerpt(only)})
	}
	report := api.HealthReport{CheckedAt: h.Machine.Now(), Unchecked: health.Kinds()}
	if h.Check != nil {
		report = h.Check(x.Context())
	}
	// A node that cannot check namespaces may also be missing the newest ones.
	if model.StoredNamespace(only) != "" && report.Checked(api.ConditionAgentsOffline, only) && !h.Machine.HasNamespace(only) {
		return nil, fsm.ErrNoNamespace(textutil.Excerpt(only))
	}
	return h.filter(&report, p, only), nil
}

// filter returns the part of a report that p may view. Unless only is "", it omits all other namespaces.
func (h *Handler) filter(all *api.HealthReport, p access.Principal, only string) *api.HealthReport {
	out := &api.HealthReport{
		CheckedAt:   all.CheckedAt,
		Conditions:  []api.Condition{},
		UncheckedIn: map[string][]string{},
	}
	viewsCluster := p.Can(access.View, access.Cluster())
	hidden := func(namespace string) bool {
		return only != "" && namespace != only || !p.CanInPartOf(access.View, namespace)
	}
	for _, c := range all.Conditions {
		switch {
		case c.Namespace == "" && !viewsCluster:
			// A critical problem affects every namespace, so report it without the details of the nodes.
			if c.Severity == api.SeverityCritical && !slices.ContainsFunc(out.Conditions, func(o api.Condition) bool { return o.ID == c.Kind }) {
				out.Conditions = append(out.Conditions, redact(&c))
			}
		case c.Namespace == "", !hidden(c.Namespace) && p.Can(access.View, h.target(&c)):
			out.Conditions = append(out.Conditions, c)
		}
	}
	for _, kind := range all.Unchecked {
		if !viewsCluster && kind != api.ConditionQuorumLost && slices.Contains(health.ClusterKinds(), kind) {
			continue
		}
		if namespaces, ok := all.UncheckedIn[kind]; ok {
			namespaces = slices.DeleteFunc(namespaces, hidden)
			if len(namespaces) == 0 {
				continue
			}
			out.UncheckedIn[kind] = namespaces
		}
		out.Unchecked = append(out.Unchecked, kind)
	}
	out.Conditions = health.Summarize(out.Conditions)
	out.Status = health.Status(out)
	return out
}

func redact(c *api.Condition) api.Condition {
	cause := "A node of the cluster has a critical problem that may affect your jobs."
	switch c.Kind {
	case api.ConditionQuorumLost:
		cause = "This node cannot reach a leader that has a quorum, so it accepts no writes and starts no jobs."
	case api.ConditionDiskLow:
		cause = "A node is low on disk space, so new jobs may be rejected."
	}
	return api.Condition{
		ID:       c.Kind,
		Kind:     c.Kind,
		Severity: c.Severity,
		Since:    c.Since,
		Cause:    cause,
		Fix:      "Ask an administrator of the cluster to run `orrery doctor`.",
	}
}

// target returns the resource that a client must be able to view in order to see a condition.
func (h *Handler) target(c *api.Condition) access.Target {
	namespace := model.StoredNamespace(c.Namespace)
	if c.Schedule == "" {
		return access.Target{Namespace: namespace, Queue: c.Queue, Type: c.Type, Workflow: c.Workflow}
	}
	s, err := h.Machine.Schedule(model.KeyOf(namespace, c.Schedule))
	if err != nil {
		return access.Target{Namespace: namespace}
	}
	return h.ScheduleTarget(namespace, &s.ScheduleSpec)
}
