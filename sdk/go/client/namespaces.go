package client

import (
	"context"
	"net/url"

	"github.com/orrery-io/orrery/api"
)

// Namespaces returns all namespaces. The default namespace comes first, and the rest are sorted by
// name.
func (c *Client) Namespaces(ctx context.Context) ([]api.Namespace, error) {
	var page api.NamespaceList
	err := c.do(ctx, get("/v1/namespaces", nil), &page)
	return page.Namespaces, err
}

// Namespace returns the namespace with the given name.
func (c *Client) Namespace(ctx context.Context, name string) (*api.Namespace, error) {
	return fetch[api.Namespace](ctx, c, get(namespacePath(name), nil))
}

// SetNamespace creates a namespace, or updates its description if it already exists. The
// description may be empty.
func (c *Client) SetNamespace(ctx context.Context, name, description string) (*api.Namespace, error) {
	body := api.NamespaceRequest{Description: description}
	return fetch[api.Namespace](ctx, c, put(namespacePath(name), body))
}

// DeleteNamespace deletes an empty namespace. If the namespace still has jobs, schedules,
// workflows, job types, artifacts or connected agents, the error's code is "namespace_not_empty".
func (c *Client) DeleteNamespace(ctx context.Context, name string) error {
	return c.do(ctx, del(namespacePath(name)), nil)
}

// SetNamespaceRetention sets how long finished jobs in a namespace are retained. The policy also
// applies to jobs that have already finished. Pass the zero policy to make the namespace use the
// cluster's retention settings again.
func (c *Client) SetNamespaceRetention(ctx context.Context, name string, keep api.RetentionPolicy) (*api.Namespace, error) {
	return fetch[api.Namespace](ctx, c, put(namespacePath(name)+"/retention", keep))
}

// NamespaceQuotas returns a namespace's quotas with their current usage.
func (c *Client) NamespaceQuotas(ctx context.Context, name string) (*api.NamespaceQuotas, error) {
	return fetch[api.NamespaceQuotas](ctx, c, get(namespacePath(name)+"/quotas", nil))
}

// SetNamespaceQuotas replaces all quotas of a namespace. It requires a cluster administrator. A
// request that exceeds a quota fails with the code "quota_exceeded".
func (c *Client) SetNamespaceQuotas(ctx context.Context, name string, limits api.QuotaLimits) (*api.NamespaceQuotas, error) {
	return fetch[api.NamespaceQuotas](ctx, c, put(namespacePath(name)+"/quotas", limits))
}

func namespacePath(name string) string { return "/v1/namespaces/" + url.PathEscape(name) }
