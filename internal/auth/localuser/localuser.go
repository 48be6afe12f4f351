package localuser

import (
	"context"
	"net"
	"net/http"
	"os"
	"sync/atomic"

	"github.com/orrery-io/orrery/api/job"
)

// tokenRequired puts the remedy in the message, because clients replace the hint with their own way of sending a token.
func tokenRequired(source string) error {
	return job.Errorf(job.Unauthorized, "missing_token", "a request %s requires a token; "+
		"the node's user can create one with `orrery identity grant NAME ROLE` and `orrery token create NAME`", source).
		WithHint("send the header \"Authorization: Bearer …\" with your token")
}

var forwardingHeaders = []string{"Forwarded", "Via", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto", "X-Real-Ip"}

type connKey struct{}

// conn is an accepted connection.
type conn struct {
	client, server *net.TCPAddr
	// isAllowed saves later requests the lookup. A rejection is not saved, because its cause may be temporary.
	isAllowed atomic.Bool
}

// Track makes Check look up the owner of each connection to srv, which must listen on a real loopback
// socket. Call it after setting srv.ConnContext. It does nothing unless CanIdentify returns true.
func Track(srv *http.Server) {
	if !CanIdentify() {
		return
	}

	next := srv.ConnContext
	srv.ConnContext = func(ctx context.Context, c net.Conn) context.Context {
		client, _ := c.RemoteAddr().(*net.TCPAddr)
		server, _ := c.LocalAddr().(*net.TCPAddr)
		return context.WithValue(next(ctx, c), connKey{}, &conn{client: client, server: server})
	}
}

// Check returns a *job.Error if r has a forwarding header, or if it arrived at a tracked server from an
// account other than this process's and root.
func Check(r *http.Request) error {
	for _, name := range forwardingHeaders {
		if _, ok := r.Header[name]; ok {
			return tokenRequired("through a proxy (with the header " + name + ")")
		}
	}

	c, isTracked := r.Context().Value(connKey{}).(*conn)
	if !isTracked || c.isAllowed.Load() {
		return nil
	}

	uid, found, err := socketOwner(c.client.AddrPort(), c.server.AddrPort())
	if err != nil { // not a 401, which would make the owner's agents exit when the node runs out of descriptors
		return job.Errorf(job.Unavailable, "token_unverifiable", "this node cannot determine which user sent the request: %v", err).
			WithHint("try again, or send a token")
	}
	if !found || (uid != 0 && uid != uint32(os.Geteuid())) {
		return tokenRequired("from another user of this machine")
	}
	c.isAllowed.Store(true)
	return nil
}
