package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptrace"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
	"github.com/orrery-io/orrery/internal/shared/jobcodec"
	"github.com/orrery-io/orrery/internal/shared/jsonvalue"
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
	// encoded is the encoding of body, which prepare sets.
	encoded encodedBody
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
	// isEnqueue selects the deadline and the retries of an enqueue.
	isEnqueue bool
	// deadline ends all tries. If it is zero, send derives it from the client's timeouts.
	// For an enqueue, send adds extraEnqueueTime in either case.
	deadline time.Time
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

// enqueue returns a request that submits jobs, starts runs or sends a signal.
func enqueue(path string, body any) request {
	r := post(path, body)
	r.isEnqueue = true
	return r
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
	result := new(T)
	if err := c.do(ctx, r, result); err != nil {
		return nil, err
	}
	return result, nil
}

// do sends a request and decodes the response into out. If out is nil, the response body
// is discarded.
func (c *Client) do(ctx context.Context, r request, out any) error {
	if err := c.checkNotSimulated(ctx); err != nil {
		return err
	}
	resp, err := c.send(ctx, r)
	if err != nil {
		return err
	}

	if r.responseHeaderOut != nil {
		*r.responseHeaderOut = resp.Header
	}
	if out == nil {
		return nil
	}

	if err := decodeResponse(resp.Header.Get("Content-Type"), resp.data, out); err != nil {
		return &Error{
			Status: resp.StatusCode,
			Code:   CodeBadResponse,
			cause:  err,
			Detail: fmt.Sprintf("cannot decode the response from %s for the request %s %s: %v",
				responseNodeAddr(resp.Response), r.method, r.path, err),
			Hint: "check that the address points to an Orrery node with a compatible version",
		}
	}
	return nil
}

// decodeResponse decodes a response body with the given media type into out.
func decodeResponse(mediaType string, data []byte, out any) (err error) {
	switch out := out.(type) {
	case *storedJob:
		out.job, err = decodeSubmittedJob(mediaType, data)
		return err
	case *api.JobList:
		if mediaType == jobcodec.PageMediaType {
			out.NextCursor, out.Scanned, out.Jobs, err = jobcodec.DecodePage(data)
			return err
		}
	case *api.BatchResult:
		if mediaType == jobcodec.MediaType {
			return decodeBatchResultRows(out, data)
		}
	}
	return json.Unmarshal(data, out)
}

// response is a successful response. Unless it is a stream, data holds its body.
type response struct {
	*http.Response
	data []byte
}

// openStream sends a request whose response may continue after the deadline. The caller must close the body.
func (c *Client) openStream(ctx context.Context, r request) (*http.Response, error) {
	if err := c.checkNotSimulated(ctx); err != nil {
		return nil, err
	}
	r.streamsResponse = true
	resp, err := c.send(ctx, r)
	if err != nil {
		return nil, err
	}
	return resp.Response, nil
}

func readBody(resp *http.Response) ([]byte, error) {
	const maxPrealloc = 1 << 20 // limit the initial buffer, in case Content-Length is wrong
	size := min(max(resp.ContentLength, 0), maxPrealloc)
	data := bytes.NewBuffer(make([]byte, 0, size+bytes.MinRead))
	_, err := data.ReadFrom(resp.Body)
	return data.Bytes(), err
}

// responseNodeAddr returns the address of the node that sent resp.
func responseNodeAddr(resp *http.Response) string {
	return resp.Request.URL.Scheme + "://" + resp.Request.URL.Host
}

// prepare validates the request and sets the fields that all tries share.
func (r *request) prepare() (err error) {
	if err := validatePathName(r.path); err != nil {
		return err
	}
	if r.body != nil {
		r.encoded, err = encodeJSON(r.body)
		if err != nil {
			return err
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
	return nil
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

// newHTTPRequest returns one try of r.
func (c *Client) newHTTPRequest(ctx context.Context, addr string, r *request, token string) (*http.Request, error) {
	var body io.Reader = bytes.NewReader(r.encoded)
	if r.openBody != nil {
		body = r.openBody()
	}
	req, err := http.NewRequestWithContext(ctx, r.method, addr+r.path, body)
	if err != nil {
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
	if r.encoded != nil && req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	return req, nil
}

// sendOnce sends a request to one address, without retries. It calls cancel, which must belong to ctx, when
// it no longer needs the connection. To time out the request, cancel ctx with errRequestTimeout.
func (c *Client) sendOnce(
	ctx context.Context, cancel context.CancelCauseFunc, addr string, r *request, token string,
) (result *response, err error) {
	defer func() {
		if err != nil || !r.streamsResponse {
			cancel(nil)
		}
	}()

	// Track the connection, because a request that asked for one and got none was certainly never sent. A custom
	// transport may report neither event, in which case the request may have been sent.
	var connecting, connected atomic.Bool
	trace := &httptrace.ClientTrace{
		GetConn: func(string) { connecting.Store(true) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	}
	req, err := c.newHTTPRequest(httptrace.WithClientTrace(ctx, trace), addr, r, token)
	if err != nil {
		return nil, err
	}

	// If a request has an Idempotency-Key, net/http repeats it by itself after a connection fails. That would hide
	// that the first copy may have arrived. Without GetBody, it can repeat only a request that has no body.
	if r.method != http.MethodGet && req.Header.Get("Idempotency-Key") != "" {
		req.GetBody = nil
	}

	explain := func(err error) error {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		if connecting.Load() && !connected.Load() {
			return connectError(addr, err)
		}
		return transportError(addr, err)
	}

	resp, err := c.roundTrip(req)
	if err != nil {
		return nil, explain(err)
	}

	isSuccess := resp.StatusCode/100 == 2
	if isSuccess && r.streamsResponse {
		resp.Body = &cancelOnCloseBody{ReadCloser: resp.Body, release: func() { cancel(nil) }}
		return &response{Response: resp}, nil
	}

	defer resp.Body.Close()
	if !isSuccess {
		return nil, errorFromResponse(addr, resp)
	}
	data, err := readBody(resp)
	if err != nil {
		return nil, explain(err)
	}
	return &response{Response: resp, data: data}, nil
}

// probe sends a request to one address, without retries and with its own timeout.
func (c *Client) probe(ctx context.Context, addr string, r *request, timeout time.Duration) (*response, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer time.AfterFunc(timeout, func() { cancel(errRequestTimeout) }).Stop()
	return c.sendOnce(ctx, cancel, addr, r, c.tokens.Current(ctx))
}

// cancelOnCloseBody releases the request's context when the response body is closed.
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
