package client

import (
	"context"

	"github.com/orrery-io/orrery/api"
)

// Stats returns job counts and recent throughput, in total and by job type. Its cost does not
// depend on the number of jobs.
func (c *Client) Stats(ctx context.Context) (*api.Stats, error) {
	return fetch[api.Stats](ctx, c, get("/v1/stats", nil))
}
