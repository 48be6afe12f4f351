package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// List returns the namespace's notification channels, sorted by name.
func (s *ChannelsService) List(ctx context.Context) ([]*job.Channel, error) {
	var list api.ChannelList
	err := s.client.do(ctx, get("/v1/channels", nil), &list)
	return list.Channels, err
}

// Get returns a channel. If it does not exist, the error's code is "channel_not_found".
func (s *ChannelsService) Get(ctx context.Context, name string) (*job.Channel, error) {
	return fetch[job.Channel](ctx, s.client, get(channelPath(name), nil))
}

// Put creates or replaces a channel. Create its secrets first, with [SecretsService.Put].
func (s *ChannelsService) Put(ctx context.Context, name string, spec job.ChannelSpec) (*job.Channel, error) {
	return s.PutIf(ctx, name, spec, Precondition{})
}

// PutIf is like [ChannelsService.Put], but fails unless the precondition holds.
func (s *ChannelsService) PutIf(ctx context.Context, name string, spec job.ChannelSpec, precondition Precondition) (*job.Channel, error) {
	return fetch[job.Channel](ctx, s.client, put(channelPath(name), spec).onlyIf(precondition))
}

// Test sends a test message and waits up to 15 seconds for the outcome. A failed delivery is
// reported in the result, not as an error.
func (s *ChannelsService) Test(ctx context.Context, name string) (*api.ChannelTest, error) {
	return fetch[api.ChannelTest](ctx, s.client, request{
		method:       http.MethodPost,
		path:         channelPath(name) + "/test",
		longPollWait: 15 * time.Second,
	})
}

// Delete deletes a channel, but not its secrets.
func (s *ChannelsService) Delete(ctx context.Context, name string) error {
	return s.client.do(ctx, del(channelPath(name)), nil)
}

func channelPath(name string) string { return "/v1/channels/" + url.PathEscape(name) }
