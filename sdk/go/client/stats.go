package client

import (
	"context"
	"net/http"

	"github.com/orrery-io/orrery/api"
)

// Stats returns how the jobs stand, by type. It costs the same however many there are.
func (c *Client) Stats(ctx context.Context) (*api.Stats, error) {
	return requestAndDecodeNew[api.Stats](ctx, c, request{method: http.MethodGet, path: "/v1/stats"})
}
