package httpserver

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/internal/auth/localuser"
	"github.com/orrery-io/orrery/internal/overload/connlimit"
	"github.com/orrery-io/orrery/internal/telemetry/obs"
)

// idleTimeout is how long an idle connection stays open. A load balancer returns 502 if the node closes a
// connection just as the load balancer reuses it, so the timeout outlasts the 600 seconds of Google Cloud's.
const idleTimeout = 620 * time.Second

// newServer returns a server for a connlimit.Listener, with a read deadline on every request.
func newServer(handler http.Handler, readTimeout time.Duration) *http.Server {
	srv := &http.Server{
		Handler:           handler,
		ReadHeaderTimeout: 10 * time.Second,
		ReadTimeout:       readTimeout,
		IdleTimeout:       idleTimeout,
	}
	connlimit.ConfigureServer(srv)
	return srv
}

// shutdownTimeout is how long requests in flight may continue after the node starts to stop. It can
// be short, because long polls and streams are ended separately and do not depend on it.
const shutdownTimeout = 400 * time.Millisecond

// Config configures Serve.
type Config struct {
	Handler http.Handler
	// TLS is nil for plain HTTP.
	TLS *tls.Config
	// ReadTimeout is the maximum time allowed for reading a request, including its body.
	ReadTimeout time.Duration
	// IdentifyUsers lets localuser.Check find the owners of connections. It needs real sockets.
	IdentifyUsers bool
	Log           *slog.Logger
}

// Serve serves HTTP on listener until ctx ends, and then shuts down within shutdownTimeout.
func Serve(ctx context.Context, listener net.Listener, cfg Config) error {
	srv := newServer(cfg.Handler, cfg.ReadTimeout)
	srv.ErrorLog = slog.NewLogLogger(cfg.Log.With(obs.Component("http")).Handler(), slog.LevelDebug)
	srv.TLSConfig = cfg.TLS
	if cfg.IdentifyUsers {
		localuser.Track(srv)
	}

	failed := make(chan error, 1)
	go func() {
		if cfg.TLS == nil {
			failed <- srv.Serve(listener)
			return
		}
		failed <- srv.ServeTLS(listener, "", "")
	}()

	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}

	shutdownCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownTimeout)
	defer cancel()
	if err := srv.Shutdown(shutdownCtx); err != nil {
		_ = srv.Close() // the remaining clients see a broken connection
	}
	return nil
}
