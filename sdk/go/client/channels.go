package client

import (
	"context"
	"net/http"
	"net/url"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Channels returns the namespace's notification channels, sorted by name.
func (c *Client) Channels(ctx context.Context) ([]*job.Channel, error) {
	var list api.ChannelList
	err := c.do(ctx, get("/v1/channels", nil), &list)
	return list.Channels, err
}

// Channel returns a channel. If it does not exist, the error's code is "channel_not_found".
func (c *Client) Channel(ctx context.Context, name string) (*job.Channel, error) {
	return fetch[job.Channel](ctx, c, get(channelPath(name), nil))
}

// SetChannel creates or replaces a channel. Create its secrets first, with [Client.SetSecret].
func (c *Client) SetChannel(ctx context.Context, name string, spec job.ChannelSpec) error {
	return c.do(ctx, put(channelPath(name), spec), nil)
}

// TestChannel sends a test message and waits up to 15 seconds for the outcome. A failed delivery is
// reported in the result, not as an error.
func (c *Client) TestChannel(ctx context.Context, name string) (*api.ChannelTest, error) {
	return fetch[api.ChannelTest](ctx, c, request{method: http.MethodPost, path: channelPath(name) + "/test", longPollWait: 15 * time.Second})
}

// DeleteChannel deletes a channel, but not its secrets.
func (c *Client) DeleteChannel(ctx context.Context, name string) error {
	return c.do(ctx, del(channelPath(name)), nil)
}

func channelPath(name string) string { return "/v1/channels/" + url.PathEscape(name) }
