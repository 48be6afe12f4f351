package builtin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"regexp"
	"slices"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/overload/retryafter"
	"github.com/orrery-io/orrery/internal/shared/wire"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// PushConfig configures [RegisterPush].
type PushConfig struct {
	// URLs maps each job type to the HTTP or HTTPS URL of its endpoint. A user name and password in a
	// URL are sent with basic authentication.
	URLs map[string]string
	// KeyFile holds one signing key per line: "whsec_" followed by at least 24 bytes in base64. Every
	// key signs each request. A change to the file takes effect within a second.
	KeyFile string
	// AllowUnsigned makes KeyFile optional. It is always optional for loopback URLs.
	AllowUnsigned bool
	// Log receives messages about outages and an unusable KeyFile. It defaults to slog.Default().
	Log *slog.Logger
}

const (
	defaultPushTimeout = time.Minute
	maxPushTimeout     = 30 * time.Minute
	pushConnectTimeout = 10 * time.Second
	// pushIdleTimeout is shorter than the keep-alive timeouts of common servers. If a server closes a
	// connection just as a request is sent, the outcome is unknown.
	pushIdleTimeout = time.Second
)

// RegisterPush adds a handler for each type in cfg.URLs. The handler posts jobs and calls to the type's
// endpoint, signed in the Standard Webhooks format. See docs/guides/push.md for the request and responses.
//
// RegisterPush returns an error if a type, URL or key is invalid, if a required key is missing, or if a
// type already has a handler.
func RegisterPush(a *agent.Agent, cfg PushConfig) (err error) {
	log := cmp.Or(cfg.Log, slog.Default())
	signer, err := newPushSigner(a, cfg.KeyFile, log)
	if err != nil {
		return err
	}
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: pushConnectTimeout}).DialContext,
		TLSHandshakeTimeout: pushConnectTimeout, MaxResponseHeaderBytes: maxResponseHeaderBytes,
		IdleConnTimeout: pushIdleTimeout, MaxIdleConnsPerHost: math.MaxInt, // the agent's slots bound the pool
	}
	defer recoverDuplicateHandler(&err)
	for typ := range cfg.URLs {
		u, err := cfg.parseURL(typ)
		if err != nil {
			return err
		}
		e := &pushEndpoint{url: u, transport: transport, signer: signer, health: endpointHealth{log: log.With("type", typ)}}
		agent.Handle(a, typ, e.handleJob)
	}
	return nil
}

var secondEndpoint = regexp.MustCompile(`,[^=&]+=https?://`)

// parseURL validates an entry of cfg.URLs. Its errors omit whatever may contain credentials.
func (cfg *PushConfig) parseURL(typ string) (*url.URL, error) {
	if detail := job.ValidateName(typ); detail != "" {
		return nil, fmt.Errorf("the job type before a URL %s", detail)
	}
	u, err := url.Parse(cfg.URLs[typ])
	if err != nil || u.Hostname() == "" || !slices.Contains([]string{"http", "https"}, u.Scheme) {
		return nil, fmt.Errorf("the URL for %s must look like https://app.example.com/jobs", typ)
	}
	if secondEndpoint.MatchString(cfg.URLs[typ]) {
		return nil, fmt.Errorf("the URL for %s contains a second TYPE=URL after a comma; specify each type separately", typ)
	}
	isLoopback := u.Hostname() == "localhost" || net.ParseIP(u.Hostname()).IsLoopback()
	if cfg.KeyFile == "" && !cfg.AllowUnsigned && !isLoopback {
		return nil, fmt.Errorf("requests to %s must be signed, but there is no key file", u.Host)
	}
	return u, nil
}

// pushEndpoint is the handler for one job type.
type pushEndpoint struct {
	url *url.URL
	// transport is used without an http.Client, which would follow redirects.
	transport http.RoundTripper
	signer    *pushSigner
	health    endpointHealth
}

func (e *pushEndpoint) handleJob(ctx context.Context, j *agent.Job[[]byte]) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, min(cmp.Or(j.Timeout, defaultPushTimeout), maxPushTimeout))
	defer cancel()
	deadline, _ := ctx.Deadline()
	// Closing the connection would not stop most endpoints, so a cancelled job waits for its response.
	requestCtx, abort := context.WithDeadline(context.WithoutCancel(ctx), deadline)
	defer abort()
	defer context.AfterFunc(ctx, func() {
		if j.IsCall() || !errors.Is(context.Cause(ctx), agent.ErrCancelled) {
			abort()
		}
	})()
	req, err := e.newRequest(requestCtx, j.RawJob)
	if err != nil {
		return nil, err
	}
	r := e.send(req, min(time.Until(deadline)/2, pushConnectTimeout))
	switch {
	case r.status == http.StatusGatewayTimeout && !j.IsCall():
		<-requestCtx.Done() // the handler is probably still running, so the job keeps its slot and limits
		err = r.applyStatus(e.newError("timeout", r, "; the outcome is unknown"))
	case r.err != nil && requestCtx.Err() != nil:
		err = newHandlerError("timeout", "%s did not respond by the deadline; the outcome is unknown", e.url.Host)
	default:
		return e.outcome(j.RawJob, r, deadline)
	}
	<-ctx.Done() // its cause determines the outcome
	if errors.Is(context.Cause(ctx), agent.ErrStopped) {
		err = newHandlerError(wire.KindNotReady, "the agent stopped before %s responded; the outcome is unknown", e.url.Host)
		return nil, agent.RetryAfter(err, time.Until(deadline))
	}
	return nil, err
}

// newRequest returns a signed request. It has no Idempotency-Key header, which would allow net/http to
// send it twice.
func (e *pushEndpoint) newRequest(ctx context.Context, j *agent.RawJob) (*http.Request, error) {
	body, err := encodeJob(ctx, j, j.ID)
	if err != nil {
		return nil, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, e.url.String(), bytes.NewReader(body))
	if err != nil {
		return nil, errors.Unwrap(err) // omit the URL
	}
	req.Header = http.Header{"Content-Type": {"application/json"}, "Accept": {"application/json"}, "User-Agent": {"orrery"}}
	if user := e.url.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	if j.Traceparent != "" {
		req.Header.Set("Traceparent", j.Traceparent)
	}
	e.signer.sign(ctx, req.Header, j, body)
	return req, nil
}

// send makes one request. The connectTimeout must end before the job's timeout, or an unreachable
// endpoint would cost the job an attempt.
func (e *pushEndpoint) send(req *http.Request, connectTimeout time.Duration) *pushResponse {
	ctx, cancel := context.WithCancelCause(req.Context())
	defer cancel(nil)
	var connected atomic.Bool
	defer time.AfterFunc(connectTimeout, func() {
		if !connected.Load() {
			cancel(os.ErrDeadlineExceeded)
		}
	}).Stop()
	resp, err := e.transport.RoundTrip(req.WithContext(httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { connected.Store(false) }, // called again only if nothing was written
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})))
	if err != nil {
		return &pushResponse{connected: connected.Load(), err: err}
	}
	defer resp.Body.Close()
	r := &pushResponse{connected: true, status: resp.StatusCode}
	if wait, ok := retryafter.Parse(resp.Header); ok {
		r.retryAfter = min(max(wait, time.Millisecond), maxRetryAfter)
	}
	r.body, r.err = io.ReadAll(io.LimitReader(resp.Body, maxMessageBytes+1))
	return r
}
