package client

import (
	"context"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// List returns all namespaces. The default namespace comes first, and the rest are sorted by
// name.
func (s *NamespacesService) List(ctx context.Context) ([]api.Namespace, error) {
	var page api.NamespaceList
	err := s.client.do(ctx, get("/v1/namespaces", nil), &page)
	return page.Namespaces, err
}

// Get returns the namespace with the given name.
func (s *NamespacesService) Get(ctx context.Context, name string) (*api.Namespace, error) {
	return fetch[api.Namespace](ctx, s.client, get(namespacePath(name), nil))
}

// Put creates a namespace, or updates its description if it already exists. The
// description may be empty.
func (s *NamespacesService) Put(ctx context.Context, name, description string) (*api.Namespace, error) {
	body := api.NamespaceRequest{Description: description}
	return fetch[api.Namespace](ctx, s.client, put(namespacePath(name), body))
}

// Delete deletes an empty namespace. If the namespace still has jobs, schedules,
// workflows, job types, artifacts or connected agents, the error's code is "namespace_not_empty".
func (s *NamespacesService) Delete(ctx context.Context, name string) error {
	return s.client.do(ctx, del(namespacePath(name)), nil)
}

// PatchRetention is like [QueuesService.PatchRetention], for a namespace.
func (s *NamespacesService) PatchRetention(ctx context.Context, name string, keep map[string]*job.Duration) (*api.Namespace, error) {
	return fetch[api.Namespace](ctx, s.client, patch(namespacePath(name)+"/retention", keep))
}

// SetRetention is like [QueuesService.SetRetention], for a namespace. Pass the zero policy to make
// the namespace use the cluster's retention settings again.
func (s *NamespacesService) SetRetention(ctx context.Context, name string, keep api.RetentionPolicy) (*api.Namespace, error) {
	return fetch[api.Namespace](ctx, s.client, retentionRequest(namespacePath(name), keep))
}

// Quotas returns a namespace's quotas with their current usage.
func (s *NamespacesService) Quotas(ctx context.Context, name string) (*api.NamespaceQuotas, error) {
	return fetch[api.NamespaceQuotas](ctx, s.client, get(namespacePath(name)+"/quotas", nil))
}

// SetQuotas replaces all quotas of a namespace. It requires a cluster administrator. A
// request that exceeds a quota fails with the code "quota_exceeded".
func (s *NamespacesService) SetQuotas(ctx context.Context, name string, limits api.QuotaLimits) (*api.NamespaceQuotas, error) {
	return fetch[api.NamespaceQuotas](ctx, s.client, put(namespacePath(name)+"/quotas", limits))
}

// PatchQuotas changes some quotas, such as [job.QuotaPendingJobs], and keeps the others. A limit of
// zero removes the quota.
func (s *NamespacesService) PatchQuotas(ctx context.Context, name string, limits map[string]int64) (*api.NamespaceQuotas, error) {
	return fetch[api.NamespaceQuotas](ctx, s.client, patch(namespacePath(name)+"/quotas", limits))
}

func namespacePath(name string) string { return "/v1/namespaces/" + url.PathEscape(name) }
