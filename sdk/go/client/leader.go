package client

import (
	"context"
	"net/http"
	"slices"
	"sync"
	"time"
)

const (
	// leaderHeader is the header in which a follower gives the leader's address.
	leaderHeader = "Orrery-Leader"
	// leaderCheckInterval is the shortest time from a check or a failure of the leader's address to the next check.
	leaderCheckInterval = 10 * time.Second
)

// leaderPreference selects the leader for enqueues, which saves a follower from forwarding them. The followers may
// reach a leader that the client cannot, so an address is used only after it has passed a check in the background.
type leaderPreference struct {
	mu          sync.Mutex
	addr        string // the configured address that a follower has named most recently, or ""
	isReady     bool   // whether addr has passed its check
	nextCheckAt time.Time
}

// recordLeaderHint records the leader that a response names. The client never uses an address that it was not
// configured with, because that address would receive the token.
func (c *Client) recordLeaderHint(resp *response) {
	addr := resp.Header.Get(leaderHeader)
	if addr == "" || len(c.nodeAddrs) == 1 {
		return
	}
	if !slices.Contains(c.nodeAddrs, addr) {
		addr = ""
	}

	c.leader.mu.Lock()
	defer c.leader.mu.Unlock()
	if addr != c.leader.addr {
		c.leader.addr = addr
		c.leader.isReady = false
	}
}

// firstAddrIndex returns the index of the address for the first try of r. It starts a check of the leader if one is due.
func (c *Client) firstAddrIndex(ctx context.Context, r *request) int64 {
	if !r.isEnqueue {
		return c.currentAddrIndex.Load()
	}

	c.leader.mu.Lock()
	defer c.leader.mu.Unlock()
	if c.leader.isReady {
		return int64(slices.Index(c.nodeAddrs, c.leader.addr))
	}
	if c.leader.addr != "" && !time.Now().Before(c.leader.nextCheckAt) {
		c.leader.nextCheckAt = time.Now().Add(leaderCheckInterval)
		go c.checkLeader(context.WithoutCancel(ctx), c.leader.addr)
	}
	return c.currentAddrIndex.Load()
}

func (c *Client) checkLeader(ctx context.Context, addr string) {
	_, err := c.probe(ctx, addr, &request{method: http.MethodGet, path: "/readyz"}, outageCheckTimeout)

	c.leader.mu.Lock()
	defer c.leader.mu.Unlock()
	if err == nil && addr == c.leader.addr {
		c.leader.isReady = true
	}
}

// leave stops preferring addr, which has failed, is silent or is overloaded.
func (l *leaderPreference) leave(addr string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if addr == l.addr {
		l.addr = ""
		l.isReady = false
		l.nextCheckAt = time.Now().Add(leaderCheckInterval)
	}
}
