package client

import (
	"context"
	"net/http"

	"github.com/orrery-io/orrery/api"
)

// Stats returns how the jobs stand, by type. It costs the same however many there are.
func (c *Client) Stats(ctx context.Context) (*api.Stats, error) {
	s := new(api.Stats)
	if err := c.call(ctx, request{method: http.MethodGet, path: "/v1/stats"}, s); err != nil {
		return nil, err
	}
	return s, nil
}
