package client

import (
	"context"
	"errors"

	"github.com/orrery-io/orrery/sdk/go/internal/currentjob"
)

// checkNotSimulated keeps a handler under test from reaching the cluster of the developer's environment.
func (c *Client) checkNotSimulated(ctx context.Context) error {
	if c.usesEnvironment && ctx.Value(currentjob.SimulatedKey{}) != nil {
		return errors.New("a handler under agenttest cannot send requests to a cluster; " +
			"give it the client of tasktest.NewRecorder or servertest.Start, or one with IgnoreEnvironment")
	}
	return nil
}
