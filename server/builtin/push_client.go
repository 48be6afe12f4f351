package builtin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

const (
	pushConnectTimeout = 10 * time.Second
	// pushIdleTimeout is shorter than the keep-alive timeouts of common servers. If a server closes a
	// connection just as a request is sent, the outcome is unknown.
	pushIdleTimeout = time.Second
	// pushDrainTimeout limits the wait for the end of a response after its final message. Closing the
	// connection earlier would look like a cancellation.
	pushDrainTimeout = time.Second
)

func newPushTransport() *http.Transport {
	return &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		DialContext:            (&net.Dialer{Timeout: pushConnectTimeout}).DialContext,
		TLSHandshakeTimeout:    pushConnectTimeout,
		MaxResponseHeaderBytes: maxResponseHeaderBytes,
		IdleConnTimeout:        pushIdleTimeout,
		MaxIdleConnsPerHost:    math.MaxInt, // the agent's slots bound the pool
	}
}

// pushClient sends requests to one URL.
type pushClient struct {
	url *url.URL
	// transport is used without an http.Client, which would follow redirects.
	transport   http.RoundTripper
	credentials pushCredentials
}

// post sends a signed request, and records the response's reports in j. For a probe, j is nil.
func (c *pushClient) post(ctx context.Context, id string, body []byte, j *agent.RawJob) *pushResponse {
	req, resp := c.prepare(ctx, body)
	if resp.err != nil {
		return resp
	}

	maps.Copy(req.Header, c.credentials.signature(ctx, id, body))
	req.Header.Set("Content-Type", "application/json")
	if j != nil && j.Traceparent != "" {
		req.Header.Set("Traceparent", j.Traceparent)
	}
	resp.job = j
	c.send(req, resp)
	return resp
}

// prepare returns a request and its empty response, which holds any error.
func (c *pushClient) prepare(ctx context.Context, body []byte) (*http.Request, *pushResponse) {
	headers := c.credentials.headers.current(ctx)
	keys := c.credentials.keys.current(ctx)
	resp := &pushResponse{host: c.url.Host, path: c.url.Path}
	resp.masker = sync.OnceValue(func() *secret.Masker {
		return newCredentialMasker(c.url, headers, keys).With(resp.job.Secrets())
	})

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url.String(), bytes.NewReader(body))
	if err != nil {
		resp.err = errors.New("the URL is invalid") // err would repeat it
		return nil, resp
	}

	req.Header = http.Header{
		"Accept":          {"application/json"}, // selects the JSON errors of frameworks
		"Accept-Encoding": {"identity"},         // compression would buffer a stream
		"User-Agent":      {"orrery"},
	}
	if user := c.url.User; user != nil {
		password, _ := user.Password()
		req.SetBasicAuth(user.Username(), password)
	}
	maps.Copy(req.Header, headers)
	req.Host = cmp.Or(headers.Get("Host"), req.Host)
	return req, resp
}

// send makes one request and fills in resp.
func (c *pushClient) send(req *http.Request, resp *pushResponse) {
	ctx, cancel := context.WithCancelCause(req.Context())
	defer cancel(nil)

	// Connecting must fail before the job times out, or an unreachable endpoint would cost an attempt.
	connectTimeout := pushConnectTimeout
	if deadline, ok := ctx.Deadline(); ok {
		connectTimeout = min(connectTimeout, time.Until(deadline)/2)
	}
	// Cancel the request if it has no connection in time. Whether it had one also tells the caller whether
	// the endpoint may have received the job.
	var connected atomic.Bool
	connectTimer := time.AfterFunc(connectTimeout, func() {
		if !connected.Load() {
			cancel(os.ErrDeadlineExceeded)
		}
	})
	defer connectTimer.Stop()

	tracedCtx := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		// net/http asks for a second connection only if it wrote nothing to the first, so the request is still unsent.
		GetConn: func(string) { connected.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	httpResp, err := c.transport.RoundTrip(req.WithContext(tracedCtx))
	resp.connected = connected.Load()
	if err != nil {
		resp.err = err
		return
	}
	defer httpResp.Body.Close()

	resp.err = resp.read(ctx, httpResp)

	// Read the rest of the response, so that the endpoint does not take the closed connection for a cancellation.
	drainTimer := time.AfterFunc(pushDrainTimeout, func() { cancel(nil) })
	defer drainTimer.Stop()
	_, _ = io.CopyN(io.Discard, httpResp.Body, maxMessageBytes)
}
