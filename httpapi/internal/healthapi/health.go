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
	viewer := x.Principal
	namespace, _ := x.Query.String("namespace")
	mayViewNamespace := namespace == "" || viewer.CanInPartOf(access.View, namespace)
	if !viewer.CanInAnyNamespace(access.View) || !mayViewNamespace {
		return nil, viewer.Denied(access.View, access.Target{Namespace: textutil.Excerpt(namespace)})
	}

	report := api.HealthReport{CheckedAt: h.Machine.Now(), Unchecked: health.Kinds()}
	if h.Check != nil {
		report = h.Check(x.Context())
	}

	// Report a missing namespace only if this node was able to check it. A node that cannot check
	// namespaces may be out of date, and may not know about one that was just created.
	isOtherThanDefault := model.StoredNamespace(namespace) != ""
	isChecked := isOtherThanDefault && report.Checked(api.ConditionAgentsOffline, namespace)
	if isChecked && !h.Machine.HasNamespace(namespace) {
		return nil, fsm.ErrNoNamespace(textutil.Excerpt(namespace))
	}
	return h.filter(&report, viewer, namespace), nil
}

// filter returns the part of a report that the viewer may view. Unless onlyNamespace is "", it omits all others.
func (h *Handler) filter(report *api.HealthReport, viewer access.Principal, onlyNamespace string) *api.HealthReport {
	visible := &api.HealthReport{
		CheckedAt:   report.CheckedAt,
		Conditions:  []api.Condition{},
		UncheckedIn: map[string][]string{},
	}
	viewsCluster := viewer.Can(access.View, access.Cluster())
	isHidden := func(namespace string) bool {
		isOther := onlyNamespace != "" && namespace != onlyNamespace
		return isOther || !viewer.CanInPartOf(access.View, namespace)
	}

	for _, c := range report.Conditions {
		isClusterWide := c.Namespace == ""
		switch {
		case isClusterWide && !viewsCluster:
			// A critical problem affects every namespace, so report it without the details of the nodes.
			// A redacted condition has its kind as its ID, and is listed only once.
			isListed := slices.ContainsFunc(visible.Conditions, func(other api.Condition) bool { return other.ID == c.Kind })
			if c.Severity == api.SeverityCritical && !isListed {
				visible.Conditions = append(visible.Conditions, redact(&c))
			}
		case isClusterWide, !isHidden(c.Namespace) && viewer.Can(access.View, h.target(&c)):
			visible.Conditions = append(visible.Conditions, c)
		}
	}

	for _, kind := range report.Unchecked {
		needsClusterView := kind != api.ConditionQuorumLost && slices.Contains(health.ClusterKinds(), kind)
		if needsClusterView && !viewsCluster {
			continue
		}
		if namespaces, ok := report.UncheckedIn[kind]; ok {
			namespaces = slices.DeleteFunc(namespaces, isHidden)
			if len(namespaces) == 0 {
				continue
			}
			visible.UncheckedIn[kind] = namespaces
		}
		visible.Unchecked = append(visible.Unchecked, kind)
	}

	visible.Conditions = health.Summarize(visible.Conditions)
	visible.Status = health.Status(visible)
	return visible
}

// redact returns a cluster-wide condition without its details, for a client that may not view the
// cluster.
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
