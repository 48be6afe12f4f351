package client

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// maxProbeTimeout is how long a node may take to respond when the client already has a stale response.
const maxProbeTimeout = 3 * time.Second

func isStale(resp *http.Response) bool { return resp.Header.Get("Orrery-Stale") != "" }

func isLeaderless(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && e.Code == job.ErrNotLeader.Code
}

// preferCurrent returns resp, which came from the node at the given index, unless it is stale and another
// node has a current response. In that case, the client switches to that node.
func (c *Client) preferCurrent(ctx context.Context, r request, body []byte, at int64, resp *http.Response) (*http.Response, error) {
	if !isStale(resp) {
		c.loggedStale.Store(false)
		return resp, nil
	}
	nodes := int64(len(c.nodeAddrs))
	r.responseTimeout = min(maxProbeTimeout, c.requestTimeout/time.Duration(2*nodes))
	for i := (at + 1) % nodes; i != at; i = (i + 1) % nodes {
		other, err := c.sendOnce(ctx, c.nodeAddrs[i], r, body)
		if err == nil && isStale(other) {
			_ = other.Body.Close()
		} else if !isTransient(err) {
			_ = resp.Body.Close()
			c.currentAddrIndex.Store(i)
			return other, err
		}
	}
	c.reportStale(ctx, c.nodeAddrs[at])
	return resp, nil
}

// switchToReadyNode switches to another node that has caught up with a leader, and reports whether there is one.
func (c *Client) switchToReadyNode(ctx context.Context) bool {
	at, nodes := c.currentAddrIndex.Load(), int64(len(c.nodeAddrs))
	probe := request{method: http.MethodGet, path: "/readyz", responseTimeout: maxProbeTimeout}
	for i := (at + 1) % nodes; i != at; i = (i + 1) % nodes {
		if resp, err := c.sendOnce(ctx, c.nodeAddrs[i], probe, nil); err == nil {
			_ = resp.Body.Close()
			c.currentAddrIndex.Store(i)
			return true
		}
	}
	return false
}

// reportStalledWait warns if r is a wait or stream that the node at addr rejected for lack of a leader.
// Such a request is repeated until a leader exists, so the user sees no error.
func (c *Client) reportStalledWait(ctx context.Context, r request, addr string, err error) {
	waits := r.longPollWait > 0 || r.streamsResponse
	if waits && r.method == http.MethodGet && isLeaderless(err) {
		c.reportStale(ctx, addr)
	}
}

func (c *Client) reportStale(ctx context.Context, addr string) {
	if c.onStale != nil {
		c.onStale(addr)
	} else if !c.loggedStale.Swap(true) {
		slog.Default().WarnContext(ctx, "the Orrery node cannot catch up with a leader, so reads may be stale", slog.String("addr", addr))
	}
}
