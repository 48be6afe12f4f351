package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
)

// Namespaces returns all namespaces, the default one first, then by name.
func (c *Client) Namespaces(ctx context.Context) ([]api.Namespace, error) {
	var page api.NamespaceList
	err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/namespaces"}, &page)
	return page.Namespaces, err
}

// Namespace returns one namespace.
func (c *Client) Namespace(ctx context.Context, name string) (*api.Namespace, error) {
	return requestAndDecodeNew[api.Namespace](ctx, c, request{method: http.MethodGet, path: namespacePath(name)})
}

// SetNamespace makes a namespace, or gives it another description, which may be empty.
func (c *Client) SetNamespace(ctx context.Context, name, description string) (*api.Namespace, error) {
	body := api.NamespaceRequest{Description: description}
	return requestAndDecodeNew[api.Namespace](ctx, c, request{method: http.MethodPut, path: namespacePath(name), body: body, idempotent: true})
}

// DeleteNamespace removes a namespace that holds no jobs, schedules, workflows, types or connected
// agents. The code of the error is namespace_not_empty when it does.
func (c *Client) DeleteNamespace(ctx context.Context, name string) error {
	return c.doAndDecode(ctx, request{method: http.MethodDelete, path: namespacePath(name), idempotent: true}, nil)
}

// SetNamespaceRetention says how long jobs of a namespace are kept after they ended, also
// those that have ended already; the zero value leaves it to the settings of the cluster.
func (c *Client) SetNamespaceRetention(ctx context.Context, name string, keep api.RetentionPolicy) (*api.Namespace, error) {
	return requestAndDecodeNew[api.Namespace](ctx, c, request{method: http.MethodPut, path: namespacePath(name) + "/retention", body: keep, idempotent: true})
}

func namespacePath(name string) string { return "/v1/namespaces/" + url.PathEscape(name) }
