package client

import (
	"context"
	"net/url"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// List returns the namespace's alerts, sorted by name.
func (s *AlertsService) List(ctx context.Context) ([]*api.Alert, error) {
	var list api.AlertList
	err := s.client.do(ctx, get("/v1/alerts", nil), &list)
	return list.Alerts, err
}

// Get returns an alert. If it does not exist, the error's code is "alert_not_found".
func (s *AlertsService) Get(ctx context.Context, name string) (*api.Alert, error) {
	return fetch[api.Alert](ctx, s.client, get(alertPath(name), nil))
}

// Put creates an alert or replaces its definition. Zero fields get their defaults.
func (s *AlertsService) Put(ctx context.Context, name string, spec job.AlertSpec) (*api.Alert, error) {
	return s.PutIf(ctx, name, spec, Precondition{})
}

// PutIf is like [AlertsService.Put], but fails unless the precondition holds.
func (s *AlertsService) PutIf(ctx context.Context, name string, spec job.AlertSpec, precondition Precondition) (*api.Alert, error) {
	return fetch[api.Alert](ctx, s.client, put(alertPath(name), spec).onlyIf(precondition))
}

// Deliveries returns an alert's latest deliveries, newest first.
func (s *AlertsService) Deliveries(ctx context.Context, name string) ([]*job.AlertDelivery, error) {
	var list api.AlertDeliveryList
	err := s.client.do(ctx, get(alertPath(name)+"/deliveries", nil), &list)
	return list.Deliveries, err
}

// Mute replaces an alert's mute. A muted alert sends only the resolutions of problems that it has
// already announced. When the mute ends, the alert reports the problems that remain.
func (s *AlertsService) Mute(ctx context.Context, name string, mute api.AlertMute) (*api.Alert, error) {
	return fetch[api.Alert](ctx, s.client, post(alertPath(name)+"/mute", mute))
}

// Unmute removes an alert's current or upcoming mute, if it has one.
func (s *AlertsService) Unmute(ctx context.Context, name string) error {
	return s.client.do(ctx, post(alertPath(name)+"/unmute", nil), nil)
}

// Delete deletes an alert and discards its undelivered message.
func (s *AlertsService) Delete(ctx context.Context, name string) error {
	return s.client.do(ctx, del(alertPath(name)), nil)
}

func alertPath(name string) string { return "/v1/alerts/" + url.PathEscape(name) }
