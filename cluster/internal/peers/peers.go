package peers

import (
	"context"
	"encoding/json"
	"fmt"

	"github.com/orrery-io/orrery/api/job"
)

// Peers brings requests to other nodes. Implementations are safe for concurrent use.
type Peers interface {
	// Call sends a request to a node and returns its answer. Errors: *job.Error as the
	// other side returned it; one of kind job.Unavailable when nothing has reached it;
	// job.ErrOutcomeUnknown when it may have.
	Call(ctx context.Context, node, method string, body []byte) ([]byte, error)
}

// Handler answers a request of another node. It is called by many goroutines.
type Handler func(ctx context.Context, from string, body []byte) ([]byte, error)

// JSONHandler makes a Handler of a function of values.
func JSONHandler[Q, A any](f func(ctx context.Context, from string, q Q) (A, error)) Handler {
	return func(ctx context.Context, from string, body []byte) ([]byte, error) {
		var q Q
		if len(body) > 0 {
			if err := json.Unmarshal(body, &q); err != nil {
				return nil, job.Errorf(job.Invalid, "bad_request", "node %s sent what this version doesn't understand: %v", from, err)
			}
		}
		a, err := f(ctx, from, q)
		if err != nil {
			return nil, err
		}
		return json.Marshal(a)
	}
}

// CallJSON asks another node.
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
		return a, fmt.Errorf("answer of node %s to %s: %w", node, method, err)
	}
	return a, nil
}
