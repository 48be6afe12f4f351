package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Alerts returns the namespace's alerts, sorted by name.
func (c *Client) Alerts(ctx context.Context) ([]*api.Alert, error) {
	var list api.AlertList
	err := c.doAndDecode(ctx, request{method: http.MethodGet, path: "/v1/alerts"}, &list)
	return list.Alerts, err
}

// Alert returns an alert. If it does not exist, the error's code is "alert_not_found".
func (c *Client) Alert(ctx context.Context, name string) (*api.Alert, error) {
	return requestAndDecodeNew[api.Alert](ctx, c, request{method: http.MethodGet, path: alertPath(name)})
}

// SetAlert creates an alert or replaces its definition. Zero fields get their defaults.
func (c *Client) SetAlert(ctx context.Context, name string, spec job.AlertSpec) (*api.Alert, error) {
	return requestAndDecodeNew[api.Alert](ctx, c, request{method: http.MethodPut, path: alertPath(name), body: spec, idempotent: true})
}

// AlertDeliveries returns an alert's latest deliveries, newest first.
func (c *Client) AlertDeliveries(ctx context.Context, name string) ([]*job.AlertDelivery, error) {
	var list api.AlertDeliveryList
	err := c.doAndDecode(ctx, request{method: http.MethodGet, path: alertPath(name) + "/deliveries"}, &list)
	return list.Deliveries, err
}

// DeleteAlert deletes an alert and discards its undelivered message.
func (c *Client) DeleteAlert(ctx context.Context, name string) error {
	return c.doAndDecode(ctx, request{method: http.MethodDelete, path: alertPath(name), idempotent: true}, nil)
}

func alertPath(name string) string { return "/v1/alerts/" + url.PathEscape(name) }
