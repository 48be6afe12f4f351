package namespaceapi

import (
	"cmp"
	"maps"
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
)

func (h *Handler) quotaRoutes() []rest.Route {
	ok := []rest.ResponseSpec{{Status: http.StatusOK, Doc: "The quotas and their usage.", JSONBodyType: reflect.TypeFor[api.NamespaceQuotas]()}}
	return []rest.Route{
		{
			Method: http.MethodGet, Path: "/v1/namespaces/{name}/quotas", OperationID: "getNamespaceQuotas", Tag: "namespaces", Permission: access.Authenticated,
			Summary:          "Get a namespace's quotas and usage",
			Description:      "Requires the view permission in that namespace.",
			Params:           backend.ConsistencyParams(),
			SuccessResponses: ok, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `$ORRERY/v1/namespaces/default/quotas`,
			Handle:      rest.WithPathParam(pathNamespace, h.getQuotas),
		},
		{
			Method: http.MethodPut, Path: "/v1/namespaces/{name}/quotas", OperationID: "setNamespaceQuotas", Tag: "namespaces", Permission: access.Admin,
			Summary:          "Set a namespace's quotas",
			Description:      "Replaces all quotas: one that is omitted or zero is removed. A quota below the current usage rejects new work, but removes nothing.",
			Params:           []rest.Param{rest.RequestIDParam()},
			RequestBodyType:  reflect.TypeFor[api.QuotaLimits](),
			SuccessResponses: ok, ErrorStatuses: []int{http.StatusNotFound},
			CurlExample: `-X PUT $ORRERY/v1/namespaces/default/quotas --json '{"pending_jobs":100000}'`,
			Handle:      rest.WithPathParam(pathNamespace, h.setQuotas),
		},
	}
}

// selectNamespace makes the request apply to the namespace in its URL path.
func selectNamespace(response *rest.Response, name string) {
	if response.Namespace = name; name == job.DefaultNamespace {
		response.Namespace = ""
	}
}

func (h *Handler) getQuotas(response *rest.Response, r *http.Request, q *rest.Query, name string) error {
	if err := response.Require(access.View, access.Target{Namespace: name}); err != nil {
		return err
	}
	if err := h.Backend.EnsureReadConsistency(r.Context(), response, q); err != nil {
		return err
	}
	selectNamespace(response, name)
	return h.writeQuotas(response)
}

func (h *Handler) setQuotas(response *rest.Response, r *http.Request, _ *rest.Query, name string) error {
	var limits api.QuotaLimits
	var fields rest.Fields
	byName := limits.ByName()
	for _, quota := range slices.Sorted(maps.Keys(byName)) {
		fields = append(fields, rest.IntField(quota, byName[quota], 0, job.MaxQuota))
	}
	if err := response.DecodeBody(r, rest.MaxSmallBodyBytes, false, fields); err != nil {
		return err
	}
	item, err := response.NewCommandItem(r, &command.SetQuotas{Limits: model.QuotaLimits(limits)})
	if err != nil {
		return err
	}
	selectNamespace(response, name)
	if _, err := h.Backend.ProposeItemAndAwaitApply(r.Context(), response, item); err != nil {
		return err
	}
	return h.writeQuotas(response)
}

func (h *Handler) writeQuotas(response *rest.Response) error {
	namespace := response.Namespace
	if !h.Machine.HasNamespace(namespace) {
		return fsm.ErrNoNamespace(namespace)
	}
	limits := h.Machine.Quotas(namespace)
	used := h.Machine.QuotaUsage(namespace, h.Machine.Now())
	resident := api.QuotaStatus{Name: job.QuotaResidentBytes, Used: used.ResidentBytes, Limit: limits.ResidentBytes}
	streams := api.QuotaStatus{Name: job.QuotaStreams, Used: response.OpenStreams(), Limit: limits.Streams}
	return response.WriteJSON(http.StatusOK, &api.NamespaceQuotas{Namespace: cmp.Or(namespace, job.DefaultNamespace), Quotas: []api.QuotaStatus{
		{Name: job.QuotaPendingJobs, Used: used.PendingJobs, Limit: limits.PendingJobs},
		{Name: job.QuotaUnfinishedRuns, Used: used.UnfinishedRuns, Limit: limits.UnfinishedRuns},
		{Name: job.QuotaSubmissionsPerMinute, Used: used.SubmissionsPerMinute, Limit: limits.SubmissionsPerMinute},
		{Name: job.QuotaStoredBytes, Used: used.StoredBytes, Limit: limits.StoredBytes},
		resident,
		{Name: job.QuotaAgents, Used: used.Agents, Limit: limits.Agents},
		streams,
	}})
}
