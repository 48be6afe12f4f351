package httpserver

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/pprof"
	"net/url"
	"runtime"
	"time"

	"github.com/orrery-io/orrery/internal/auth/localuser"
	"github.com/orrery-io/orrery/internal/overload/connlimit"
	"github.com/orrery-io/orrery/internal/shared/trust"
	"github.com/orrery-io/orrery/server/internal/configerr"
)

// These are the sampling rates that apply while the profiling port is open. The mutex profile
// records one in 50 contention events. The block profile records about one event for every 100 µs
// spent blocked.
const (
	mutexProfileFraction = 50
	blockProfileRate     = 100_000
)

// maxProfileConnections is the maximum number of connections to the profiling port, which has no
// authentication.
const maxProfileConnections = 16

// ListenPprof opens the profiling port. addr must be a loopback address, because profiles expose
// the process's memory and the port requires no token.
func ListenPprof(ctx context.Context, addr string) (net.Listener, error) {
	host, _, err := net.SplitHostPort(addr)
	if err != nil || !trust.IsLoopback(host) {
		return nil, configerr.Errorf("--pprof-addr %s is not a loopback address such as 127.0.0.1:6060; profiles must not be exposed to other machines", addr)
	}

	l, err := (&net.ListenConfig{}).Listen(ctx, "tcp", addr)
	if err != nil {
		return nil, fmt.Errorf("--pprof-addr %s: %w", addr, err)
	}
	return connlimit.NewListener(l, connlimit.Config{MaxAnonymousConns: maxProfileConnections}), nil
}

// rejectForeignPages keeps web pages from using a local browser to reach next. The Host check prevents
// DNS rebinding.
func rejectForeignPages(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		site := r.Header.Get("Sec-Fetch-Site")
		switch {
		case !trust.IsLoopback((&url.URL{Host: r.Host}).Hostname()):
			http.Error(w, "this host name is not allowed; use 127.0.0.1 or localhost", http.StatusForbidden)
		case site == "cross-site" || site == "same-site":
			http.Error(w, "cross-origin browser requests are not allowed; enter the address directly", http.StatusForbidden)
		default:
			next.ServeHTTP(w, r)
		}
	})
}

func rejectOtherUsers(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if localuser.Check(r) != nil {
			http.Error(w, "only the node's user and root may read profiles, and not through a proxy", http.StatusForbidden)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// ServePprof serves /debug/pprof on listener until ctx ends. If ownerOnly is set, it rejects proxies and
// other users.
func ServePprof(ctx context.Context, listener net.Listener, readTimeout time.Duration, ownerOnly bool) error {
	runtime.SetMutexProfileFraction(mutexProfileFraction)
	runtime.SetBlockProfileRate(blockProfileRate)

	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)

	srv := newServer(rejectForeignPages(mux), readTimeout)
	if ownerOnly {
		srv.Handler = rejectOtherUsers(srv.Handler)
		localuser.Track(srv)
	}

	stop := context.AfterFunc(ctx, func() { _ = srv.Close() })
	defer stop()
	err := srv.Serve(listener)
	if ctx.Err() != nil {
		return nil //nolint:nilerr // the server was closed because ctx ended
	}
	return err
}
