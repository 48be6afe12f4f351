package client

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// maxProbeTimeout is how long a node may take to respond when the client already has a stale response.
const maxProbeTimeout = 3 * time.Second

func isStale(resp *response) bool { return resp.Header.Get("Orrery-Stale") != "" }

func isLeaderless(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == job.ErrNotLeader.Code
}

// preferCurrent returns resp, which came from the node at the given index, unless it is stale and another
// node has a current response. In that case, the client switches to that node.
func (c *Client) preferCurrent(ctx context.Context, r *request, index int64, resp *response) (*response, error) {
	if !isStale(resp) {
		c.loggedStale.Store(false)
		return resp, nil
	}

	nodeCount := int64(len(c.nodeAddrs))
	timeout := min(maxProbeTimeout, c.requestTimeout/time.Duration(2*nodeCount))
	for step := int64(1); step < nodeCount; step++ {
		i := (index + step) % nodeCount
		other, err := c.probe(ctx, c.nodeAddrs[i], r, min(timeout, time.Until(r.deadline)))
		if isTransient(err) {
			continue
		}
		if err == nil && isStale(other) {
			_ = other.Body.Close()
			continue
		}

		_ = resp.Body.Close()
		c.currentAddrIndex.Store(i)
		return other, err
	}

	if ctx.Err() != nil {
		_ = resp.Body.Close()
		return nil, context.Cause(ctx)
	}
	c.reportStale(ctx, c.nodeAddrs[index])
	return resp, nil
}

// switchToReadyNode switches to another node that has caught up with a leader, and reports whether there is one.
func (c *Client) switchToReadyNode(ctx context.Context) bool {
	index := c.currentAddrIndex.Load()
	nodeCount := int64(len(c.nodeAddrs))
	for step := int64(1); step < nodeCount; step++ {
		i := (index + step) % nodeCount
		_, err := c.probe(ctx, c.nodeAddrs[i], new(get("/readyz", nil)), maxProbeTimeout)
		if err == nil {
			c.currentAddrIndex.Store(i)
			return true
		}
	}
	return false
}

func (c *Client) reportStale(ctx context.Context, addr string) {
	if c.onStale != nil {
		c.onStale(addr)
	} else if !c.loggedStale.Swap(true) {
		slog.Default().WarnContext(ctx, "the Orrery node cannot catch up with a leader, so reads may be stale",
			slog.String("addr", addr))
	}
}
