package client

import (
	"context"
	"log/slog"
	"net/http"
	"time"
)

// maxProbeTimeout is how long a node may take to respond when the client already has a stale response.
const maxProbeTimeout = 3 * time.Second

func isStale(resp *http.Response) bool { return resp.Header.Get("Orrery-Stale") != "" }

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
	if c.onStale != nil {
		c.onStale(c.nodeAddrs[at])
	} else if !c.loggedStale.Swap(true) {
		slog.Default().WarnContext(ctx, "the Orrery node cannot catch up with a leader, so reads may be stale", slog.String("addr", c.nodeAddrs[at]))
	}
	return resp, nil
}
