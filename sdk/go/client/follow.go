package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"time"
)

// minHealthyStreamAge is how long a stream must stay open to count as healthy, if it delivers no
// events. When a healthy stream closes, the client resets its reconnect backoff. The likely cause
// of such a close is a proxy's idle timeout, not a failure.
const minHealthyStreamAge = time.Second

// followSSE reads a stream of server-sent events. If the stream is interrupted, followSSE
// reconnects and resumes by sending Last-Event-ID. It does not retry if the first connection fails.
//
// If onEvent returns false, followSSE returns nil. Otherwise it returns the error that
// made it stop reconnecting.
func (c *Client) followSSE(ctx context.Context, r request, onEvent func(sseEvent) (more bool, err error)) error {
	backoff := newReconnectBackoff()
	lastID := r.lastEventID
	everConnected := false
	for {
		start := time.Now()
		connected, eventCount, err := c.readSSEStream(ctx, r, &lastID, onEvent)
		if err == nil || ctx.Err() != nil {
			return err
		}
		everConnected = everConnected || connected
		if !everConnected || !isTransient(err) {
			return err
		}

		stayedOpen := connected && time.Since(start) >= minHealthyStreamAge
		if eventCount > 0 || stayedOpen {
			backoff = newReconnectBackoff()
		}
		if !backoff.waitIfRetryable(ctx, err) {
			return err
		}
	}
}

// readSSEStream reads events from one connection until it ends. It reports whether the node
// responded and how many events were received. The error is nil only if onEvent ended the stream.
func (c *Client) readSSEStream(
	ctx context.Context, r request, lastID *string, onEvent func(sseEvent) (bool, error),
) (connected bool, eventCount int, err error) {
	r.header = http.Header{"Accept": {"text/event-stream"}}
	if *lastID != "" {
		r.header.Set("Last-Event-Id", *lastID)
	}

	streamCtx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	resp, err := c.openStream(streamCtx, r)
	if err != nil {
		return false, 0, err
	}
	defer resp.Body.Close()

	addrIndex := c.currentAddrIndex.Load()
	onSilence := func() {
		c.avoidSilent(addrIndex, time.Now().Add(-maxStreamSilence))
		cancel(errRequestTimeout)
	}
	events := newSSEReader(silenceDetector{stream: resp.Body, onSilence: onSilence})
	events.lastEventID = *lastID
	// Save the last event ID on return, even if no event was delivered. When the node skips events
	// that the filter excludes, it may advance the position by sending an ID without data.
	defer func() { *lastID = events.lastEventID }()

	for {
		ev, err := events.Next()
		switch {
		case errors.Is(err, errEventTooLong):
			return true, eventCount, unreadableStreamError(err)
		case err != nil && ctx.Err() != nil:
			return true, eventCount, context.Cause(ctx)
		case errors.Is(err, io.EOF):
			return true, eventCount, &Error{Code: CodeNoResponse, Detail: responseNodeAddr(resp) + " closed the stream"}
		case err != nil:
			return true, eventCount, transportError(responseNodeAddr(resp), err)
		}

		eventCount++
		if ev.Name == "error" {
			return true, eventCount, decodeErrorEvent(ev.Data)
		}
		if more, err := onEvent(ev); err != nil || !more {
			return true, eventCount, err
		}
	}
}

func unreadableStreamError(err error) error {
	return &Error{Code: CodeBadResponse, cause: err, Detail: fmt.Sprintf("cannot decode the stream: %v", err)}
}

// maxStreamSilence is three times the interval between a node's keep-alive messages.
const maxStreamSilence = 15 * time.Second

// silenceDetector calls onSilence if a read blocks for maxStreamSilence.
type silenceDetector struct {
	stream    io.Reader
	onSilence func()
}

// Read implements io.Reader.
func (d silenceDetector) Read(p []byte) (int, error) {
	defer time.AfterFunc(maxStreamSilence, d.onSilence).Stop()
	return d.stream.Read(p)
}

// followJSON yields the decoded events of a stream. If isLast is not nil, it identifies the final event.
func followJSON[T any](ctx context.Context, c *Client, r request, isLast func(T) bool) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		err := c.followSSE(ctx, r, func(ev sseEvent) (more bool, err error) {
			var value T
			if err := json.Unmarshal(ev.Data, &value); err != nil {
				return false, unreadableStreamError(err)
			}
			if !yield(value, nil) {
				return false, nil
			}
			return isLast == nil || !isLast(value), nil
		})
		if err != nil {
			var none T
			yield(none, err)
		}
	}
}
