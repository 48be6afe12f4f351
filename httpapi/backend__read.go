package httpapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/textutil"
)

// consistencyParams are what reads have in common.
func consistencyParams() []param {
	return []param{
		{name: "consistency", kind: "string", enum: []string{"stale", "linearizable"}, defaultValue: "stale", doc: "linearizable: the answer includes everything that was acknowledged anywhere before the request. stale: it is at most as old as Orrery-Index says."},
		{name: "min_index", kind: "integer", doc: "Answer only when this node has applied this log index, as from an Orrery-Index header."},
	}
}

// catchUpTimeout bounds how long a read waits for min_index.
const catchUpTimeout = 5 * time.Second

// ensureFresh waits until this node satisfies the request's consistency and min_index parameters,
// and sets the Orrery-Index header. It first returns any errors that q has collected.
func (b *Backend) ensureFresh(ctx context.Context, w *response, q *query) error {
	return b.applyConsistency(ctx, w, q, false)
}

// prepareRead checks that the client accepts JSON and then calls EnsureFresh.
func (b *Backend) prepareRead(w *response, r *http.Request, q *query) error {
	if _, err := negotiate(r, mediaJSON); err != nil {
		return err
	}
	return b.applyConsistency(r.Context(), w, q, false)
}

// prepareList is PrepareRead for lists that are queried from the database instead of memory.
func (b *Backend) prepareList(w *response, r *http.Request, q *query) error {
	if _, err := negotiate(r, mediaJSON); err != nil {
		return err
	}
	return b.applyConsistency(r.Context(), w, q, true)
}

// applyConsistency implements EnsureFresh. With flush, a request that asks for a consistency level
// also flushes recent changes to the database, from which lists are read.
func (b *Backend) applyConsistency(ctx context.Context, w *response, q *query, flush bool) error {
	consistency, _ := q.string("consistency")
	least := uint64(q.integer("min_index", 0, 0, 1<<62)) //nolint:gosec // not negative
	switch consistency {
	case "", "stale", "linearizable":
	default:
		q.fail("invalid_value", "consistency", "is %q; it must be stale or linearizable", textutil.Excerpt(consistency))
	}
	if err := q.err(); err != nil {
		return err
	}
	exact := false
	if consistency == "linearizable" {
		limit, cancel := context.WithTimeout(ctx, proposeTimeout)
		defer cancel()
		if _, err := b.node.ReadIndex(limit); err != nil {
			return err
		}
		exact = true
	}
	if least > 0 {
		limit, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		if err := b.machine.WaitApplied(limit, least); err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				applied, _ := b.machine.Applied()
				return job.Errorf(job.Unavailable, "behind", "this node has applied %d, not yet %d", applied, least).
					WithHint("try again, or ask another node")
			}
			return err
		}
		exact = true
	}
	applied, _ := b.machine.Applied()
	w.setIndex(applied)
	if flush && exact {
		return b.machine.Flush(ctx)
	}
	return nil
}

// catchUp makes sure that this node knows everything that was acknowledged anywhere.
func (b *Backend) catchUp(ctx context.Context) error {
	limit, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, err := b.node.ReadIndex(limit)
	return err
}

// agentsInNamespace returns the agents of a namespace.
func (b *Backend) agentsInNamespace(namespace string) []*job.Agent {
	return slices.DeleteFunc(b.machine.Agents(), func(x *job.Agent) bool { return x.Namespace != namespace })
}
