package namespaceapi

import (
	"maps"
	"slices"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/model"
)

func (h *Handler) quotaRoutes() []rest.Route {
	return []rest.Route{
		{
			Pattern:     "GET /v1/namespaces/{name}/quotas",
			OperationID: "getNamespaceQuotas",
			Permission:  access.Authenticated,
			Summary:     "Get a namespace's quotas and usage",
			Description: "Requires the view permission in that namespace.",
			Cacheable:   true,
			Returns:     "The quotas and their usage.",
			CurlExample: `$ORRERY/v1/namespaces/default/quotas`,
			Handler:     rest.Out(h.getQuotas),
		},
		{
			Pattern:     "PUT /v1/namespaces/{name}/quotas",
			OperationID: "setNamespaceQuotas",
			Permission:  access.Admin,
			Summary:     "Replace a namespace's quotas",
			Description: "Replaces all quotas: one that is omitted or zero is removed. A quota below the current usage rejects new work, but removes nothing.",
			Revision:    h.quotasRevision,
			Returns:     "The quotas and their usage.",
			CurlExample: `-X PUT $ORRERY/v1/namespaces/default/quotas --json '{"pending_jobs":100000}'`,
			Handler:     backend.Put(h.Backend, h.getQuotas, h.setQuotas),
		},
		{
			Pattern:     "PATCH /v1/namespaces/{name}/quotas",
			OperationID: "patchNamespaceQuotas",
			Permission:  access.Admin,
			Summary:     "Update a namespace's quotas",
			Description: "Omitted quotas are unchanged. Set a quota to null or zero to remove it.",
			Revision:    h.quotasRevision,
			Returns:     "The quotas and their usage.",
			CurlExample: `-X PATCH $ORRERY/v1/namespaces/default/quotas --json '{"pending_jobs":100000}'`,
			MergePatch:  true,
			Handler:     rest.InOut(h.patchQuotas),
		},
	}
}

// selectNamespace makes the request apply to the namespace in its URL path.
func selectNamespace(x *rest.Exchange) {
	x.Namespace = model.StoredNamespace(x.Name)
}

func (h *Handler) setQuotas(x *rest.Exchange, body rest.Body[api.QuotaLimits]) (*api.NamespaceQuotas, error) {
	cmd, err := decodeQuotas(body.RawJSON, x.Precondition)
	if err != nil {
		return nil, err
	}

	selectNamespace(x)
	return backend.Change(h.Backend, x, cmd, h.getQuotas)
}

func (h *Handler) patchQuotas(x *rest.Exchange, body rest.Body[api.QuotaLimits]) (*api.NamespaceQuotas, error) {
	selectNamespace(x)
	read := func() api.QuotaLimits { return api.QuotaLimits(h.Machine.Quotas(x.Namespace)) }
	if err := backend.Patch(h.Backend, x, body.RawJSON, read, decodeQuotas); err != nil {
		return nil, err
	}
	return h.getQuotas(x)
}

// decodeQuotas returns the command that replaces all quotas.
func decodeQuotas(body rest.RawJSON, precondition command.Precondition) (command.Command, error) {
	var limits api.QuotaLimits
	var fields rest.Fields
	byName := limits.ByName()
	for _, quota := range slices.Sorted(maps.Keys(byName)) {
		fields = append(fields, rest.IntField(quota, byName[quota], 0, job.MaxQuota))
	}
	if err := body.Decode(fields); err != nil {
		return nil, err
	}
	return &command.SetQuotas{Limits: model.QuotaLimits(limits), Precondition: precondition}, nil
}

func (h *Handler) getQuotas(x *rest.Exchange) (*api.NamespaceQuotas, error) {
	if err := x.Require(access.View, access.Target{Namespace: x.Name}); err != nil {
		return nil, err
	}

	selectNamespace(x)
	namespace := x.Namespace
	if !h.Machine.HasNamespace(namespace) {
		return nil, fsm.ErrNoNamespace(namespace)
	}

	rev := h.quotasRevision(x) // before the limits, so that the ETag is never newer than they are
	x.SetETagRevision(rev)
	limits := api.QuotaLimits(h.Machine.Quotas(namespace))
	used := h.Machine.QuotaUsage(namespace, h.Machine.Now())
	return &api.NamespaceQuotas{
		Namespace:   model.NamespaceName(namespace),
		QuotaLimits: limits,
		Rev:         rev,
		Usage: []api.QuotaUsage{
			{Name: job.QuotaPendingJobs, Used: used.PendingJobs},
			{Name: job.QuotaUnfinishedRuns, Used: used.UnfinishedRuns},
			{Name: job.QuotaSubmissionsPerMinute, Used: used.SubmissionsPerMinute},
			{Name: job.QuotaStoredBytes, Used: used.StoredBytes},
			{Name: job.QuotaResidentBytes, Used: used.ResidentBytes},
			{Name: job.QuotaAgents, Used: used.Agents},
			{Name: job.QuotaStreams, Used: x.OpenStreams()},
		},
	}, nil
}

// quotasRevision implements rest.Route.Revision.
func (h *Handler) quotasRevision(x *rest.Exchange) uint64 {
	return h.Machine.QuotasRevision(model.StoredNamespace(x.Name))
}
