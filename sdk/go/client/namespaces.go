package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api/job"
)

// Namespace is a namespace with what it holds.
type Namespace struct {
	job.Namespace
	// Jobs counts its jobs by state.
	Jobs map[job.State]int64 `json:"jobs"`
	// Schedules, Types and Agents count its schedules, the types of jobs of which something
	// is said in it, and its agents that are connected.
	Schedules int `json:"schedules"`
	Types     int `json:"types"`
	Agents    int `json:"agents"`
}

// Namespaces returns all namespaces, the default one first, then by name.
func (c *Client) Namespaces(ctx context.Context) ([]Namespace, error) {
	var page struct {
		Namespaces []Namespace `json:"namespaces"`
	}
	err := c.call(ctx, request{method: http.MethodGet, path: "/v1/namespaces"}, &page)
	return page.Namespaces, err
}

// Namespace returns one namespace.
func (c *Client) Namespace(ctx context.Context, name string) (*Namespace, error) {
	return c.requestNamespace(ctx, request{method: http.MethodGet, path: namespacePath(name)})
}

// SetNamespace makes a namespace, or gives it another description, which may be empty.
func (c *Client) SetNamespace(ctx context.Context, name, description string) (*Namespace, error) {
	body := struct {
		Description string `json:"description,omitempty"`
	}{description}
	return c.requestNamespace(ctx, request{method: http.MethodPut, path: namespacePath(name), body: body, idempotent: true})
}

// DeleteNamespace removes a namespace that holds no jobs, schedules, workflows, types or connected
// agents. The code of the error is namespace_not_empty when it does.
func (c *Client) DeleteNamespace(ctx context.Context, name string) error {
	return c.call(ctx, request{method: http.MethodDelete, path: namespacePath(name), idempotent: true}, nil)
}

// SetNamespaceRetention says how long jobs of a namespace are kept after they ended, also
// those that have ended already; the zero value leaves it to the settings of the cluster.
func (c *Client) SetNamespaceRetention(ctx context.Context, name string, keep Retention) (*Namespace, error) {
	return c.requestNamespace(ctx, request{method: http.MethodPut, path: namespacePath(name) + "/retention", body: keep, idempotent: true})
}

func (c *Client) requestNamespace(ctx context.Context, r request) (*Namespace, error) {
	n := new(Namespace)
	if err := c.call(ctx, r, n); err != nil {
		return nil, err
	}
	return n, nil
}

func namespacePath(name string) string { return "/v1/namespaces/" + url.PathEscape(name) }
