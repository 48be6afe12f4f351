package server

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/workflow"
	"github.com/orrery-io/orrery/sdk/go/agent/builtin"
)

// maxNotifyHeaders limits the status line and headers of a response, in bytes. The default is 10 MiB.
const maxNotifyHeaders = 64 << 10

// notifier returns the function that sends the requests of notify steps. It connects only to public
// addresses and to those in allow. At most limit requests are in flight; another one waits for up to
// its timeout, and then has the full timeout for the request.
func notifier(allow []string, limit int) (func(ctx context.Context, n *workflow.Notify) (job.JSON, *job.RunError), error) {
	dialer, err := builtin.PublicDialer(allow)
	if err != nil {
		return nil, err
	}
	slots := make(chan struct{}, limit)
	return func(ctx context.Context, n *workflow.Notify) (job.JSON, *job.RunError) {
		if !acquireSlot(ctx, slots, n.Timeout.Duration()) {
			return nil, &job.RunError{
				Kind:    "memory_full",
				Message: fmt.Sprintf("the request was not sent because %d other notify requests were in flight; retry the step, or raise --memory and the limit on open files", limit),
			}
		}
		defer func() { <-slots }()
		ctx, cancel := context.WithTimeout(ctx, n.Timeout.Duration())
		defer cancel()
		answer, err := notify(ctx, notifyClient(ctx, dialer.DialContext), n)
		if err == nil {
			return answer, nil
		}
		kind := "unreachable"
		if errors.Is(err, errRefused) {
			kind = "refused"
		}
		return nil, &job.RunError{Kind: kind, Message: err.Error()}
	}, nil
}

// notifyClient returns a client for one request, whose sockets are closed when ctx ends. A shared
// transport would keep dials, TLS handshakes and HTTP/2 connections open after their requests, so
// the limit on requests would not limit file descriptors.
func notifyClient(ctx context.Context, dial func(context.Context, string, string) (net.Conn, error)) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			DialContext: func(_ context.Context, network, addr string) (net.Conn, error) {
				conn, err := dial(ctx, network, addr)
				if err == nil {
					context.AfterFunc(ctx, func() { _ = conn.Close() })
				}
				return conn, err
			},
			DisableKeepAlives: true, ForceAttemptHTTP2: true, MaxResponseHeaderBytes: maxNotifyHeaders,
		},
		// The request may contain secrets, so it goes only to the URL in the definition.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// acquireSlot reports whether it could send to the semaphore slots within timeout.
func acquireSlot(ctx context.Context, slots chan<- struct{}, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	select {
	case slots <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

var errRefused = errors.New("the request was refused")

// notify sends one request, and returns the status and the body of its answer.
func notify(ctx context.Context, client *http.Client, n *workflow.Notify) (job.JSON, error) {
	req, err := http.NewRequestWithContext(ctx, n.Method, n.URL, bytes.NewReader(n.Body))
	if err != nil {
		return nil, err
	}
	if len(n.Body) > 0 {
		req.Header.Set("Content-Type", "application/json")
	}
	req.Header.Set("User-Agent", "orrery")
	for _, h := range n.Headers {
		req.Header.Set(h.Key, h.Value)
	}
	resp, err := client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, job.MaxOutput/2))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode < 200 || resp.StatusCode > 299 {
		return nil, fmt.Errorf("%w with the status %s: %.200s", errRefused, resp.Status, body)
	}
	answer := struct {
		Status int `json:"status"`
		Body   any `json:"body"`
	}{resp.StatusCode, string(body)}
	if raw := job.JSON(body); raw.Valid() && raw.Depth() <= job.MaxDepth {
		answer.Body = json.RawMessage(body)
	}
	return json.Marshal(answer)
}
