package agent

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/auth/token"
	"github.com/orrery-io/orrery/internal/sys/blocking"
)

// tokenFileReadTimeout is how long a connection attempt waits to read the token file. The timeout
// is short, because the agent cannot renew its lease until it has reconnected.
const tokenFileReadTimeout = 500 * time.Millisecond

// tokenSource provides the token for each connection. It is safe for concurrent use.
type tokenSource struct {
	file             string // "" if the token is fixed
	readTimeoutGuard *blocking.Guard
	lastToken        atomic.Pointer[string]
}

func newTokenSource(initial, file string) *tokenSource {
	s := &tokenSource{file: file, readTimeoutGuard: blocking.NewGuard(tokenFileReadTimeout)}
	s.lastToken.Store(&initial)
	return s
}

// currentToken returns the token, or "" if there is none. If a token file is configured,
// currentToken reads the file on each call.
//
// Once a token has been read, it serves as a fallback. currentToken returns that token again if a
// later read times out, or if the file is a named pipe.
func (s *tokenSource) currentToken(ctx context.Context, log *slog.Logger) (string, error) {
	last := *s.lastToken.Load()
	if s.file == "" {
		return last, nil
	}
	read := func() (string, error) {
		secret, err := token.ReadFirstSecret(s.file)
		if err == nil {
			s.lastToken.Store(&secret) // store the token even if the caller has stopped waiting, so that the next connection can use it
		}
		return secret, err
	}
	if last == "" {
		return blocking.CallWithTimeout(ctx, s.readTimeoutGuard, read)
	}
	secret, err := blocking.CallRejectingPipes(ctx, s.readTimeoutGuard, read, s.file)
	if errors.Is(err, blocking.ErrTimeout) || errors.Is(err, blocking.ErrNamedPipe) {
		log.Warn("cannot read the token file; using the previous token", "error", err)
		return last, nil
	}
	return secret, err
}

// Credentials returns the current token and the HTTP client with which the agent connects to nodes.
// A handler can use them to call the cluster's API. The token is "" if the agent has none. An
// enrolled agent returns its own key, never the join token.
func (a *Agent) Credentials(ctx context.Context) (secret string, httpClient *http.Client, err error) {
	c, err := a.currentCredentials(ctx)
	return c.secret, c.http, err
}
