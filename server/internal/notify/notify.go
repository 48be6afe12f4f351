package notify

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
)

// maxResponseHeaderBytes is the maximum size of a response's status line and headers. It replaces
// net/http's default of 10 MiB.
const maxResponseHeaderBytes = 64 << 10

// Sender sends the HTTP requests of notify steps. It is safe for concurrent use.
type Sender struct {
	restrictedDialer *net.Dialer
}

// NewSender returns a Sender that connects only to public addresses and to the addresses and
// networks in the allow list.
func NewSender(allow []string) (*Sender, error) {
	dialer, err := builtin.PublicDialer(allow)
	if err != nil {
		return nil, err
	}
	return &Sender{restrictedDialer: dialer}, nil
}

// Send sends one request and returns the step's output. The caller must limit the number of
// requests in flight.
func (s *Sender) Send(ctx context.Context, n *workflow.NotifyRequest) (job.JSON, *job.RunError) {
	ctx, cancel := context.WithTimeout(ctx, n.Timeout.Duration())
	defer cancel()
	output, err := roundTrip(ctx, newSingleUseClient(ctx, s.restrictedDialer.DialContext), n)
	if err == nil {
		return output, nil
	}
	if e, ok := errors.AsType[*statusError](err); ok {
		return nil, &job.RunError{Kind: "rejected", Message: e.message, HTTPStatus: e.status}
	}
	return nil, &job.RunError{Kind: "unreachable", Message: err.Error()}
}

// newSingleUseClient returns a client for a single request. The client's sockets are closed when
// ctx ends.
//
// Each request has its own transport, so that limiting the number of requests also limits the
// number of file descriptors. A shared transport could keep sockets open after a request ended, for
// an unfinished dial, an unfinished TLS handshake or an HTTP/2 connection.
func newSingleUseClient(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error)) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext: func(_ context.Context, network, addr string) (net.Conn, error) {
				conn, err := dial(ctx, network, addr)
				if err == nil {
					context.AfterFunc(ctx, func() { _ = conn.Close() })
				}
				return conn, err
			},
			DisableKeepAlives: true, ForceAttemptHTTP2: true, MaxResponseHeaderBytes: maxResponseHeaderBytes,
		},
		// Do not follow redirects. The request may contain secrets, so it must go only to the URL
		// in the workflow definition.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// statusError reports a response whose status is not 2xx.
type statusError struct {
	status  int
	message string
}

func (e *statusError) Error() string { return e.message }

// maxResponseBytes is how much of a response body a notify step reads.
const maxResponseBytes = 128 << 10

// roundTrip sends one request, and returns the status and body of the response as JSON.
func roundTrip(ctx context.Context, client *http.Client, n *workflow.NotifyRequest) (job.JSON, error) {
	req, err := http.NewRequestWithContext(ctx, n.Method, n.URL, bytes.NewReader(n.Body))
	if err != nil {
		return nil, err
	}
	if len(n.Body) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	req.Header.Set("User-Agent", "orrery")
	for _, l := range n.Headers {
		req.Header.Set(l.Key, l.Value)
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return nil, &statusError{resp.StatusCode, fmt.Sprintf("the request was rejected with status %s: %.200s", resp.Status, body)}
	}
	output := struct {
		Status int `json:"status"`
		Body   any `json:"body"`
	}{resp.StatusCode, string(body)}
	if raw := job.JSON(body); raw.Valid() && raw.Depth() <= job.MaxJSONDepth {
		output.Body = json.RawMessage(body)
	}
	return json.Marshal(output)
}
