package client

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"maps"
	mathrand "math/rand/v2"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json/v1"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/sys/ctxutil"
	"github.com/orrery-io/orrery/sdk/go/internal/jsonvalue"
)

// requestIDHeader carries the ID that the cluster uses to deduplicate retried requests.
const requestIDHeader = "Orrery-Request-Id"

var errRequestTimeout = errors.New("request timed out")

// request describes an API request, which may be sent more than once.
type request struct {
	method, path      string
	query             url.Values
	header            http.Header
	responseHeaderOut *http.Header // if not nil, receives the response headers
	// body is encoded as JSON. If it is nil, the request has no body.
	body any
	// openBody, if set, is used instead of the body field. It is called for each try and returns a
	// reader of bodySize bytes, which are sent unchanged. A bodySize of -1 means that the size is
	// unknown.
	openBody func() io.Reader
	bodySize int64
	// bodyConsumed, if not nil, reports whether any of the body from openBody has been read. If so,
	// the request cannot be retried.
	bodyConsumed func() bool
	// longPollWait is how long the node may wait before it responds. It is added to the request
	// timeout.
	longPollWait time.Duration
	// idempotent means that the request is safe to retry. GET requests are always idempotent.
	idempotent bool
	// responseTimeout, if not zero, shortens the time that a try waits for the response to start.
	responseTimeout time.Duration
	// If streamsResponse is true, the request timeout stops applying once the response starts. If
	// lastEventID is set, an event stream resumes after the event with that ID.
	streamsResponse bool
	lastEventID     string
}

func get(path string, query url.Values) request {
	return request{method: http.MethodGet, path: path, query: query}
}

func post(path string, body any) request  { return write(http.MethodPost, path, body) }
func put(path string, body any) request   { return write(http.MethodPut, path, body) }
func patch(path string, body any) request { return write(http.MethodPatch, path, body) }
func del(path string) request             { return write(http.MethodDelete, path, nil) }

// write returns a request that is safe to retry, because the cluster deduplicates it by its ID.
func write(method, path string, body any) request {
	return request{method: method, path: path, body: body, idempotent: true}
}

// with returns r with the given query.
func (r request) with(p params) request {
	r.query = p.encode()
	return r
}

// onlyIf returns r with the headers of a precondition.
func (r request) onlyIf(p Precondition) request {
	r.header = p.header()
	return r
}

// waiting returns r with extra time for the node to respond.
func (r request) waiting(d time.Duration) request {
	r.longPollWait = d
	return r
}

// longPoll returns a request for a resource, to which the node responds when the resource has
// finished or the wait is over.
func longPoll(path string, wait time.Duration) request {
	return get(path, params{"wait": wait}.encode()).waiting(wait)
}

// fetch sends a request and decodes the response into a new T.
func fetch[T any](ctx context.Context, c *Client, r request) (*T, error) {
	out := new(T)
	if err := c.do(ctx, r, out); err != nil {
		return nil, err
	}
	return out, nil
}

// do sends a request and decodes the response into out. If out is nil, the response body
// is discarded.
func (c *Client) do(ctx context.Context, r request, out any) error {
	resp, err := c.doWithRetry(ctx, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if r.responseHeaderOut != nil {
		*r.responseHeaderOut = resp.Header
	}
	if out == nil {
		_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxErrorBodyBytes))
		return nil
	}
	data, err := readBody(ctx, resp)
	if err != nil {
		return err
	}
	if err := decodeResponse(resp.Header.Get("Content-Type"), data, out); err != nil {
		return &Error{
			Status: resp.StatusCode, Code: CodeBadResponse, cause: err,
			Detail: fmt.Sprintf("cannot decode the response from %s for the request %s %s: %v", responseNodeAddr(resp), r.method, r.path, err),
			Hint:   "check that the address points to an Orrery node with a compatible version",
		}
	}
	return nil
}

// decodeResponse decodes a response body with the given media type into out.
func decodeResponse(media string, data []byte, out any) error {
	if media == model.RowsMediaType {
		switch out := out.(type) {
		case *api.BatchResult:
			return decodeBatchResultRows(out, data)
		case *job.Job:
			return decodeJobRow(out, data)
		}
	}
	return json.Unmarshal(data, out)
}

// readBody reads the whole response body.
func readBody(ctx context.Context, resp *http.Response) ([]byte, error) {
	const maxPrealloc = 1 << 20 // limit the initial buffer, in case Content-Length is wrong
	data := bytes.NewBuffer(make([]byte, 0, min(max(resp.ContentLength, 0), maxPrealloc)+bytes.MinRead))
	_, err := data.ReadFrom(resp.Body)
	switch {
	case err == nil:
		return data.Bytes(), nil
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(err, context.Canceled):
		return nil, transportError(responseNodeAddr(resp), errRequestTimeout)
	}
	return nil, transportError(responseNodeAddr(resp), err)
}

// responseNodeAddr returns the address of the node that sent resp.
func responseNodeAddr(resp *http.Response) string {
	return resp.Request.URL.Scheme + "://" + resp.Request.URL.Host
}

// prepare validates the request, sets the fields that all tries share, and returns the encoded body.
func (r *request) prepare() (body []byte, err error) {
	if err := validatePathName(r.path); err != nil {
		return nil, err
	}
	if r.body != nil {
		if body, err = encodeJSON(r.body); err != nil {
			return nil, err
		}
	}
	if r.header == nil {
		r.header = http.Header{}
	}
	if r.method != http.MethodGet {
		// Every try uses the same request ID, so that the cluster can deduplicate retries.
		r.header.Set(requestIDHeader, rand.Text())
	}
	r.idempotent = r.idempotent || r.method == http.MethodGet
	return body, nil
}

// doWithRetry sends a request to the current node. If the request fails and is safe to retry,
// doWithRetry fails over to the next node. It tries each node at most once. If there is only one
// node, it tries that node twice. On success, the caller must close the response body.
//
// A response with status 429 does not count as a try. After a 429, doWithRetry waits and repeats
// the request until the request timeout expires. It also continues until then if a node reports that
// it is starting or shutting down, because a rolling restart can affect each node in turn.
//
// A node that is frozen or has lost power leaves its connections open, so a request that can fail
// over does so after half of the timeout. The request may only be slow, so the tries then start
// again, each with the whole timeout.
func (c *Client) doWithRetry(ctx context.Context, r request) (*http.Response, error) {
	body, err := r.prepare()
	if err != nil {
		return nil, err
	}
	var outcome error // set if a failed try may have taken effect; a later rejection must not hide this error
	tries := max(2, len(c.nodeAddrs))
	if r.idempotent && len(c.nodeAddrs) > 1 {
		r.responseTimeout = c.requestTimeout/2 + r.longPollWait
	}
	start := time.Now()
	unreachable, restarting := 0, false
	var reached error // the latest error from a reachable node, which explains more than a failed connection
	var reachedAddr string
	for try := 1; ; try++ {
		at, sentAt := c.currentAddrIndex.Load(), time.Now()
		resp, err := c.sendOnce(ctx, c.nodeAddrs[at], r, body)
		if err == nil {
			return c.preferCurrent(ctx, r, body, at, resp)
		}
		if ctx.Err() != nil && time.Since(sentAt) >= minSilenceBeforeFailover+r.longPollWait {
			c.failOverFrom(at)
		}
		e, ok := errors.AsType[*Error](err)
		if !ok || r.bodyConsumed != nil && r.bodyConsumed() {
			return nil, err
		}
		if r.method != http.MethodGet && !e.rejectedWithoutEffect() {
			outcome = err
		}
		if r.responseTimeout > 0 && errors.Is(e, errRequestTimeout) {
			r.responseTimeout, try, unreachable = 0, 0, 0
			c.failOverFrom(at)
			continue
		}
		if e.Status == http.StatusTooManyRequests {
			// The cluster is overloaded and did not record the request. Any other node would reject
			// the request too, so wait and retry instead of failing over.
			if err := c.waitWhileOverloaded(ctx, e, start, cmp.Or(outcome, err)); err != nil {
				return nil, err
			}
			try--
			continue
		}
		if e.Code == CodeUnreachable {
			unreachable++
		} else {
			reached, reachedAddr = err, c.nodeAddrs[at]
		}
		restarting = restarting || e.nodeIsRestarting()
		delay := min(max(e.RetryAfter, 200*time.Millisecond), 2*time.Second)
		exhausted := try >= tries && (!restarting || time.Since(start)+delay > c.requestTimeout)
		if exhausted || !canRetry(e, r.idempotent) {
			if e.Code == CodeNoResponse {
				// A frozen node still accepts connections, so later requests must start at the next node.
				c.failOverFrom(at)
			}
			if n := len(c.nodeAddrs); n > 1 && unreachable == n {
				e.Detail = fmt.Sprintf("all nodes are unreachable (%s): %s", strings.Join(c.nodeAddrs, ", "), e.Detail)
			}
			c.reportStalledWait(ctx, r, reachedAddr, reached)
			return nil, cmp.Or(outcome, reached, err)
		}
		c.failOverFrom(at)
		if try < len(c.nodeAddrs) && (e.Status == 0 || e.Code == job.ErrClosed.Code) {
			continue
		}
		if err := sleep(ctx, delay); err != nil {
			return nil, err
		}
	}
}

// waitWhileOverloaded waits before the retry of a request that was rejected with e. If the wait would
// end more than the request timeout after start, it returns finalErr immediately.
func (c *Client) waitWhileOverloaded(ctx context.Context, e *Error, start time.Time, finalErr error) error {
	d := overloadDelay(e.RetryAfter)
	if time.Since(start)+d > c.requestTimeout {
		return finalErr
	}
	if c.onThrottled != nil {
		c.onThrottled(e)
	}
	return sleep(ctx, d)
}

// minSilenceBeforeFailover applies to a request that the caller cancels. If the node has not
// responded for this long, it may be frozen, so later requests go to the next node. Otherwise, a
// caller whose deadline is shorter than the client's timeout would never leave a frozen node.
const minSilenceBeforeFailover = time.Second

// failOverFrom selects the node after the one at index, unless another request has already failed
// over.
func (c *Client) failOverFrom(index int64) {
	c.currentAddrIndex.CompareAndSwap(index, (index+1)%int64(len(c.nodeAddrs)))
}

// validatePathName rejects a path that contains an invalid queue, schedule or agent name. A name
// such as ".." could send the request to the wrong resource, because servers and proxies resolve
// such path segments.
func validatePathName(path string) error {
	collection, rest, named := strings.Cut(strings.TrimPrefix(path, "/v1/"), "/")
	kind := strings.TrimSuffix(collection, "s")
	if !named || !slices.Contains([]string{"queue", "schedule", "agent"}, kind) {
		return nil
	}
	escaped, _, _ := strings.Cut(rest, "/")
	name, err := url.PathUnescape(escaped)
	if err != nil {
		return fmt.Errorf("path %s: %w", path, err)
	}
	if problem := job.ValidateName(name); problem != "" {
		return &Error{Code: CodeInvalidName, Detail: fmt.Sprintf("invalid %s name %q: the name %s", kind, name, problem)}
	}
	return nil
}

// overloadDelay returns how long to wait after a response with status 429. It clamps retryAfter to
// between 100 ms and 10 seconds. It then adds up to 50% jitter, so that clients do not all retry at
// the same time.
func overloadDelay(retryAfter time.Duration) time.Duration {
	retryAfter = min(max(retryAfter, 100*time.Millisecond), 10*time.Second)
	return retryAfter + mathrand.N(retryAfter/2)
}

// canRetry reports whether a request that failed with e can be sent again.
func canRetry(e *Error, idempotent bool) bool {
	switch {
	case e.neverSent():
		return true
	case !idempotent:
		return false
	case e.Code == CodeNoResponse:
		return !errors.Is(e, errRequestTimeout)
	}
	return e.Status == http.StatusServiceUnavailable || e.Code == job.ErrOutcomeUnknown.Code
}

// sendOnce sends a request to one node, without retries. If the request fails, sendOnce returns an
// *Error, or the context's cause if ctx is done.
func (c *Client) sendOnce(ctx context.Context, addr string, r request, body []byte) (*http.Response, error) {
	inner, cancel := context.WithCancelCause(ctx)
	timeout := c.requestTimeout + r.longPollWait
	deadline := time.Now().Add(timeout)
	timer := time.AfterFunc(cmp.Or(r.responseTimeout, timeout), func() { cancel(errRequestTimeout) })
	stop := func() {
		timer.Stop()
		cancel(nil)
	}
	var from io.Reader = bytes.NewReader(body)
	if r.openBody != nil {
		from = r.openBody()
	}
	req, err := http.NewRequestWithContext(inner, r.method, addr+r.path, from)
	if err != nil {
		stop()
		return nil, fmt.Errorf("%s %s: %w", r.method, r.path, err)
	}
	if r.openBody != nil {
		req.ContentLength = r.bodySize
	}
	req.URL.RawQuery = r.query.Encode()
	maps.Copy(req.Header, r.header)
	req.Header.Set("User-Agent", c.userAgent)
	if parent := c.traceparent(ctx); parent != "" {
		req.Header.Set("Traceparent", parent)
	}
	if c.namespace != "" {
		req.Header.Set(job.NamespaceHeader, c.namespace)
	}
	if req.Header.Get("Accept") == "" {
		req.Header.Set("Accept", "application/json")
	}
	if body != nil && req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if c.token != "" {
		req.Header.Set("Authorization", "Bearer "+c.token)
	}
	resp, err := c.httpClient.Do(req)
	if err != nil {
		stop()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		if errors.Is(context.Cause(inner), errRequestTimeout) {
			err = errRequestTimeout
		}
		return nil, transportError(addr, err)
	}
	if r.responseTimeout > 0 {
		timer.Reset(time.Until(deadline))
	}
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		defer stop()
		defer resp.Body.Close()
		return nil, errorFromResponse(addr, resp)
	}
	if r.streamsResponse {
		timer.Stop()
	}
	resp.Body = &cancelOnCloseBody{ReadCloser: resp.Body, release: stop}
	return resp, nil
}

// cancelOnCloseBody releases the request's timer and context when the response body is closed.
type cancelOnCloseBody struct {
	io.ReadCloser
	release func()
}

// Close implements io.Closer.
func (b *cancelOnCloseBody) Close() error {
	err := b.ReadCloser.Close()
	b.release()
	return err
}

// encodedBody is a request body that is already encoded and is sent unchanged.
type encodedBody []byte

// encodeJSON encodes v as JSON without a trailing newline. If v is already an encodedBody, it is
// returned unchanged.
func encodeJSON(v any) (encodedBody, error) {
	if text, ok := v.(encodedBody); ok {
		return text, nil
	}
	text, err := jsonvalue.Encode(v)
	if err != nil {
		return nil, fmt.Errorf("encode the request: %w", err)
	}
	return text, nil
}

// sleep waits for d. If ctx is done first, it returns the context's cause.
func sleep(ctx context.Context, d time.Duration) error {
	if !ctxutil.Sleep(ctx, d) {
		return context.Cause(ctx)
	}
	return nil
}
