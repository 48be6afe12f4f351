package peers

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
)

// Peers sends requests to other nodes. Implementations are safe for concurrent use.
type Peers interface {
	// Call sends a request to a node and returns the response. The error depends on what failed:
	//   - If the remote handler failed, the error is the handler's *job.Error.
	//   - If the request did not reach the node, the error has kind job.Unavailable.
	//   - If the request may have reached the node, the error is job.ErrOutcomeUnknown.
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
}

// Handler serves a request from another node. It is called concurrently.
type Handler = func(ctx context.Context, from string, body []byte) ([]byte, error)

// JSONHandler returns a Handler that decodes a JSON request, calls f and encodes the result as
// JSON.
func JSONHandler[Q, A any](f func(ctx context.Context, from string, q Q) (A, error)) Handler {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		var q Q
		if len(body) > 0 {
			if err := json.Unmarshal(body, &q); err != nil {
				return nil, job.Errorf(job.Invalid, "bad_request", "node %s sent a request that this version cannot decode: %v", from, err)
			}
		}
		a, err := f(ctx, from, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
}

// CallJSON sends q to a node as JSON and decodes the JSON response.
func CallJSON[A any](ctx context.Context, p Peers, node, method string, q any) (a A, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return a, err
	}
	b, err := p.Call(ctx, node, method, body)
	if err != nil {
		return a, err
	}
	if err := json.Unmarshal(b, &a); err != nil {
		return a, fmt.Errorf("decode response from node %s to %s: %w", node, method, err)
	}
	return a, nil
}

// CallFunc adapts a function to Peers.
type CallFunc func(ctx context.Context, node, method string, body []byte) ([]byte, error)

// Call implements Peers.
func (f CallFunc) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	return f(ctx, node, method, body)
}

// CallJSONWithin is CallJSON with a timeout.
func CallJSONWithin[A any](ctx context.Context, timeout time.Duration, p Peers, node, method string, q any) (A, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return CallJSON[A](ctx, p, node, method, q)
}
