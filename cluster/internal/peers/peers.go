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

// JSONHandler returns a Handler that decodes a JSON request, calls handle and encodes the result as
// JSON.
func JSONHandler[Q, A any](handle func(ctx context.Context, from string, q Q) (A, error)) Handler {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		var req Q
		if len(body) > 0 {
			if err := json.Unmarshal(body, &req); err != nil {
				return nil, job.Errorf(job.Invalid, "bad_request", "node %s sent a request that this version cannot decode: %v", from, err)
			}
		}

		resp, err := handle(ctx, from, req)
		if err != nil {
			return nil, err
		}
		return json.Marshal(resp)
	}
}

// CallJSON sends req to a node as JSON and decodes the JSON response.
func CallJSON[A any](ctx context.Context, p Peers, node, method string, req any) (resp A, err error) {
	body, err := json.Marshal(req)
	if err != nil {
		return resp, err
	}

	respBody, err := p.Call(ctx, node, method, body)
	if err != nil {
		return resp, err
	}

	if err := json.Unmarshal(respBody, &resp); err != nil {
		return resp, fmt.Errorf("decode response from node %s to %s: %w", node, method, err)
	}
	return resp, nil
}

// CallFunc adapts a function to Peers.
type CallFunc func(ctx context.Context, node, method string, body []byte) ([]byte, error)

// Call implements Peers.
func (f CallFunc) Call(ctx context.Context, node, method string, body []byte) ([]byte, error) {
	return f(ctx, node, method, body)
}

// CallJSONWithin is CallJSON with a timeout.
func CallJSONWithin[A any](ctx context.Context, timeout time.Duration, p Peers, node, method string, req any) (A, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return CallJSON[A](ctx, p, node, method, req)
}
