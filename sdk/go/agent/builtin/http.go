package builtin

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
)

// HTTPConfig says what RegisterHTTP may ask.
type HTTPConfig struct {
	// Allow are the addresses that may be asked although they are not public: networks
	// (10.1.0.0/16), addresses (127.0.0.1), or addresses with a port (127.0.0.1:9000).
	Allow []string
}

const (
	// defaultHTTPTimeout bounds a request unless the payload says otherwise.
	defaultHTTPTimeout = time.Minute
	// defaultMaxRedirects is how many redirects are followed unless the payload says otherwise.
	defaultMaxRedirects = 10
	// maxResponseHeaderBytes bounds the headers of an answer, in bytes.
	maxResponseHeaderBytes = 64 << 10
	// maxResponseBodyBytes bounds its body in a result, which has to leave room for the rest.
	maxResponseBodyBytes = job.MaxPayloadBytes / 2
	// All requests together read no more than maxConcurrentLargeResponses bodies beyond smallResponseBytes bytes at once:
	// 32 MiB. The others wait, and their servers with them.
	smallResponseBytes          = 16 << 10
	maxConcurrentLargeResponses = 64
	// maxRetryAfter bounds what Retry-After may ask for.
	maxRetryAfter = 24 * time.Hour
)

// RegisterHTTP gives a the handler http, which makes requests. Only public addresses are asked, and
// those of the configuration: that is looked at when the connection is made, whatever a name or a
// redirect leads to. The payload is {"url":"https://…"} with more fields that docs/handlers.md lists.
func RegisterHTTP(a *agent.Agent, cfg HTTPConfig) error {
	dial, err := PublicDialer(cfg.Allow)
	if err != nil {
		return err
	}
	h := &httpHandler{largeBodySem: make(chan struct{}, maxConcurrentLargeResponses), transport: &http.Transport{
		// No proxy: it would look up names itself, and reach what may not be reached.
		DialContext: dial.DialContext, ForceAttemptHTTP2: true, MaxResponseHeaderBytes: maxResponseHeaderBytes,
		TLSHandshakeTimeout: 10 * time.Second, IdleConnTimeout: 30 * time.Second, MaxIdleConns: 100,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 64 << 10}, // instead of 4 MiB for each that waits
	}}
	agent.Handle(a, "http", h.run)
	return nil
}

type httpHandler struct {
	transport *http.Transport
	// largeBodySem has a token for each large body that is being read.
	largeBodySem chan struct{}
}

// httpPayload is the payload of http.
type httpPayload struct {
	URL     string                    `json:"url"`
	Method  string                    `json:"method"`
	Headers map[string]stringOrNumber `json:"headers"`
	// JSON and Body are what is sent; at most one of them.
	JSON json.RawMessage `json:"json"`
	Body textOrBase64    `json:"body"`
	// Expect are the statuses that are a success; 200-299 when empty.
	Expect    []stringOrNumber `json:"expect"`
	Redirects *int             `json:"redirects"`
	MaxBody   Size             `json:"max_body"`
	Timeout   job.Duration     `json:"timeout"`
}

// httpResult is the result of http.
type httpResult struct {
	Status  int               `json:"status"`
	Headers map[string]string `json:"headers"`
	JSON    json.RawMessage   `json:"json,omitempty"`
	Body    *textOrBase64     `json:"body,omitempty"`
}

func (h *httpHandler) run(ctx context.Context, j *agent.Job[job.JSON]) (*httpResult, error) {
	var p httpPayload
	if err := decodePayload(j, &p, `{"url":"https://example.org/"}`); err != nil {
		return nil, err
	}
	expected, err := parseExpectedStatuses(p.Expect)
	if err != nil {
		return nil, err
	}
	if p.MaxBody < 0 || p.MaxBody > maxResponseBodyBytes {
		return nil, badPayloadError("has %s as max_body; a result has room for %s", p.MaxBody, Size(maxResponseBodyBytes))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, cmp.Or(p.Timeout.Duration(), defaultHTTPTimeout), errRequestTimeout)
	defer cancel()
	req, err := p.buildRequest(ctx, j)
	if err != nil {
		return nil, err
	}
	client := &http.Client{Transport: h.transport, CheckRedirect: p.checkRedirect}
	resp, err := client.Do(req)
	if err != nil {
		return nil, transportError(ctx, req, err)
	}
	defer resp.Body.Close()
	maxBytes := cmp.Or(p.MaxBody, maxResponseBodyBytes)
	body, err := h.readBody(ctx, io.LimitReader(resp.Body, int64(maxBytes)+1))
	if err != nil {
		return nil, transportError(ctx, req, err)
	}
	if !expected(resp.StatusCode) {
		return nil, unexpectedStatusError(resp, body)
	}
	if Size(len(body)) > maxBytes {
		return nil, agent.Permanent(newHandlerError("too_large", "%s answers with more than %s", redactURL(resp.Request.URL), maxBytes))
	}
	return newHTTPResult(resp, body), nil
}

// readBody returns a body. A large one waits for its turn.
func (h *httpHandler) readBody(ctx context.Context, body io.Reader) ([]byte, error) {
	head, err := io.ReadAll(io.LimitReader(body, smallResponseBytes))
	if err != nil || len(head) < smallResponseBytes {
		return head, err
	}
	select {
	case h.largeBodySem <- struct{}{}:
		defer func() { <-h.largeBodySem }()
		return io.ReadAll(io.MultiReader(bytes.NewReader(head), body))
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// buildRequest makes the request.
func (p *httpPayload) buildRequest(ctx context.Context, j *agent.Job[job.JSON]) (*http.Request, error) {
	u, err := url.Parse(p.URL)
	if err != nil || u.Host == "" || u.Scheme != "http" && u.Scheme != "https" {
		return nil, badPayloadError("must have an address such as https://example.org/ as \"url\"")
	}
	if p.JSON != nil && p.Body != nil {
		return nil, badPayloadError("has both json and body")
	}
	body, method := []byte(p.Body), http.MethodGet
	if p.JSON != nil {
		body = p.JSON
	}
	if body != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, cmp.Or(p.Method, method), p.URL, bytes.NewReader(body))
	if err != nil {
		return nil, badPayloadError("has %q as method", p.Method)
	}
	req.Header.Set("User-Agent", "orrery")
	if p.JSON != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if j.Traceparent != "" {
		req.Header.Set("Traceparent", j.Traceparent)
	}
	if !j.IsCall() && req.Method != http.MethodGet && req.Method != http.MethodHead {
		// Another attempt may do it again; who knows this header does it once.
		name := j.ID.String()
		if j.IsLocal() {
			name = j.Schedule
		}
		req.Header.Set("Idempotency-Key", fmt.Sprintf("orrery-%d-%s", j.CreatedAt.UnixMilli(), name))
	}
	for name, value := range p.Headers {
		if !validHeader(name, string(value)) {
			return nil, badPayloadError("has the header %q, which is not valid", name)
		}
		req.Header.Set(name, string(value))
		if strings.EqualFold(name, "Host") {
			req.Host = string(value)
		}
	}
	return req, nil
}

func validHeader(name, value string) bool {
	return name != "" && !strings.ContainsFunc(name, func(r rune) bool {
		return r <= ' ' || r >= 0x7f || strings.ContainsRune(`()<>@,;:\"/[]?={}`, r)
	}) && !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f })
}

// checkRedirect decides about following one. Another host gets nothing that was meant for the first, which
// may be a key.
func (p *httpPayload) checkRedirect(next *http.Request, before []*http.Request) error {
	limit := defaultMaxRedirects
	if p.Redirects != nil {
		limit = *p.Redirects
	}
	if len(before) > limit {
		if p.Redirects != nil {
			return http.ErrUseLastResponse
		}
		return newHandlerError("redirects", "more than %d redirects", limit)
	}
	if first := before[0].URL; next.URL.Host != first.Host || next.URL.Scheme != first.Scheme && next.URL.Scheme != "https" {
		for name := range p.Headers {
			if !slices.Contains([]string{"Accept", "Accept-Language", "Content-Type", "User-Agent"}, http.CanonicalHeaderKey(name)) {
				next.Header.Del(name)
			}
		}
	}
	return nil
}

// parseExpectedStatuses reads what is expected, such as 200 or "200-299".
func parseExpectedStatuses(expect []stringOrNumber) (func(int) bool, error) {
	if len(expect) == 0 {
		expect = []stringOrNumber{"200-299"}
	}
	type span struct{ from, to int }
	var spans []span
	for _, w := range expect {
		from, to, many := strings.Cut(string(w), "-")
		if !many {
			to = from
		}
		a, err1 := strconv.Atoi(from)
		b, err2 := strconv.Atoi(to)
		if errors.Join(err1, err2) != nil || a < 100 || b > 599 || a > b {
			return nil, badPayloadError("has %q in expect, which is neither a status nor a range such as \"200-299\"", w)
		}
		spans = append(spans, span{a, b})
	}
	return func(status int) bool {
		return slices.ContainsFunc(spans, func(s span) bool { return s.from <= status && status <= s.to })
	}, nil
}

var errRequestTimeout = errors.New("the answer took longer than the payload's timeout")

// transportError is the failure of a request without a whole answer.
func transportError(ctx context.Context, req *http.Request, err error) error {
	if e, ok := errors.AsType[*agent.Error](err); ok && e.Kind == "not_allowed" {
		return agent.Permanent(e)
	}
	if cause := context.Cause(ctx); cause != nil {
		if errors.Is(cause, errRequestTimeout) {
			return newHandlerError("timeout", "%s: %s", redactURL(req.URL), cause)
		}
		return cause
	}
	if e, ok := errors.AsType[*url.Error](err); ok {
		err = e.Err // without the address, which may have a key in it
	}
	return newHandlerError("unreachable", "%s: %s", redactURL(req.URL), err)
}

// redactURL is an address without what may be secret in it.
func redactURL(u *url.URL) string { return u.Scheme + "://" + u.Host + u.EscapedPath() }

// unexpectedStatusError is the failure by a status that was not expected. What may be different the next time is tried
// again, when the server says so.
func unexpectedStatusError(resp *http.Response, body []byte) error {
	text := strings.TrimSpace(toValidUTF8(string(body[:min(len(body), 1<<10)])))
	message := fmt.Sprintf("%s answers %s", redactURL(resp.Request.URL), resp.Status)
	if text != "" {
		message += ": " + text
	}
	err := error(&agent.Error{Kind: "status", Message: message})
	code := resp.StatusCode
	if code < 500 && code != http.StatusRequestTimeout && code != http.StatusTooEarly && code != http.StatusTooManyRequests || code == http.StatusNotImplemented {
		return agent.Permanent(err)
	}
	if wait, ok := parseRetryAfter(resp.Header.Get("Retry-After")); ok {
		return agent.RetryAfter(err, min(wait, maxRetryAfter))
	}
	return err
}

// parseRetryAfter reads the header: seconds, or a time.
func parseRetryAfter(text string) (time.Duration, bool) {
	if seconds, err := strconv.ParseUint(text, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second, true
	}
	at, err := http.ParseTime(text)
	return time.Until(at), err == nil
}

// newHTTPResult makes the result. JSON is JSON in it.
func newHTTPResult(resp *http.Response, body []byte) *httpResult {
	r := &httpResult{Status: resp.StatusCode, Headers: make(map[string]string, len(resp.Header))}
	for name, values := range resp.Header {
		r.Headers[strings.ToLower(name)] = toValidUTF8(strings.Join(values, ", "))
	}
	kind, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	switch {
	case len(body) == 0:
	case (kind == "application/json" || strings.HasSuffix(kind, "+json")) && json.Valid(body):
		r.JSON = body
	default:
		r.Body = (*textOrBase64)(&body)
	}
	return r
}
