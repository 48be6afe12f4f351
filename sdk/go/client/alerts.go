package client

import (
	"context"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Alerts returns the namespace's alerts, sorted by name.
func (c *Client) Alerts(ctx context.Context) ([]*api.Alert, error) {
	var list api.AlertList
	err := c.do(ctx, get("/v1/alerts", nil), &list)
	return list.Alerts, err
}

// Alert returns an alert. If it does not exist, the error's code is "alert_not_found".
func (c *Client) Alert(ctx context.Context, name string) (*api.Alert, error) {
	return fetch[api.Alert](ctx, c, get(alertPath(name), nil))
}

// SetAlert creates an alert or replaces its definition. Zero fields get their defaults.
func (c *Client) SetAlert(ctx context.Context, name string, spec job.AlertSpec) (*api.Alert, error) {
	return fetch[api.Alert](ctx, c, put(alertPath(name), spec))
}

// AlertDeliveries returns an alert's latest deliveries, newest first.
func (c *Client) AlertDeliveries(ctx context.Context, name string) ([]*job.AlertDelivery, error) {
	var list api.AlertDeliveryList
	err := c.do(ctx, get(alertPath(name)+"/deliveries", nil), &list)
	return list.Deliveries, err
}

// MuteAlert replaces an alert's mute. A muted alert sends only the resolutions of problems that it has
// already announced. When the mute ends, the alert reports the problems that remain.
func (c *Client) MuteAlert(ctx context.Context, name string, mute api.AlertMute) (*api.Alert, error) {
	return fetch[api.Alert](ctx, c, post(alertPath(name)+"/mute", mute))
}

// UnmuteAlert removes an alert's current or upcoming mute, if it has one.
func (c *Client) UnmuteAlert(ctx context.Context, name string) error {
	return c.do(ctx, post(alertPath(name)+"/unmute", nil), nil)
}

// DeleteAlert deletes an alert and discards its undelivered message.
func (c *Client) DeleteAlert(ctx context.Context, name string) error {
	return c.do(ctx, del(alertPath(name)), nil)
}

func alertPath(name string) string { return "/v1/alerts/" + url.PathEscape(name) }
