package backend

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// ConsistencyParams returns the documentation of the query parameters that EnsureReadConsistency
// uses.
func ConsistencyParams() []rest.Param {
	return []rest.Param{
		{Name: "consistency", Kind: "string", Enum: []string{"stale", "linearizable"}, DefaultValue: "stale", Doc: "The read consistency. With linearizable, the response includes every write that any node acknowledged before the request. " +
			"With stale, the response may omit recent writes, but includes every write up to the log index in its Orrery-Index header."},
		{Name: "min_index", Kind: "integer", Doc: "Wait until the node has applied this log index, usually the Orrery-Index header of an earlier response. " +
			"Returns 503 (node_lagging) if the node does not catch up within 5 seconds."},
	}
}

// catchUpTimeout limits how long a read waits for this node to catch up.
const catchUpTimeout = 5 * time.Second

// EnsureReadConsistency waits until this node satisfies the request's "consistency" and "min_index"
// parameters, and then sets the Orrery-Index header. If q has collected validation errors,
// EnsureReadConsistency returns them without waiting.
func (b *Backend) EnsureReadConsistency(ctx context.Context, r *rest.Response, q *rest.Query) error {
	return b.applyConsistency(ctx, r, q, false)
}

// PrepareJSONRead checks that the client accepts JSON and then calls EnsureReadConsistency.
func (b *Backend) PrepareJSONRead(response *rest.Response, r *http.Request, q *rest.Query) error {
	if _, err := rest.NegotiateMediaType(r, rest.MediaJSON); err != nil {
		return err
	}
	return b.applyConsistency(r.Context(), response, q, false)
}

// PrepareJSONReadWithFlush is like PrepareJSONRead, but is for lists that are read from the
// database rather than from memory. If the request is linearizable or has a min_index, it also
// flushes recent changes to the database.
func (b *Backend) PrepareJSONReadWithFlush(response *rest.Response, r *http.Request, q *rest.Query) error {
	if _, err := rest.NegotiateMediaType(r, rest.MediaJSON); err != nil {
		return err
	}
	return b.applyConsistency(r.Context(), response, q, true)
}

// applyConsistency implements EnsureReadConsistency.
//
// Pass flush=true if the response will be read from the database, which can lag behind the state in
// memory. There are then two cases:
//   - If the request is linearizable or has a min_index, recent changes are flushed to the
//     database.
//   - Otherwise nothing is flushed, and Orrery-Index reports the log index that the database has
//     reached.
func (b *Backend) applyConsistency(ctx context.Context, r *rest.Response, q *rest.Query, flush bool) error {
	consistency, _ := q.String("consistency")
	minIndex := uint64(q.Integer("min_index", 0, 0, 1<<62)) //nolint:gosec // not negative
	switch consistency {
	case "", "stale", "linearizable":
	default:
		q.AddErrorf("invalid_value", "consistency", "is %q; it must be stale or linearizable", textutil.Excerpt(consistency))
	}
	if err := q.Err(); err != nil {
		return err
	}
	caughtUp := false
	if consistency == "linearizable" {
		timeoutCtx, cancel := context.WithTimeout(ctx, ProposeTimeout)
		defer cancel()
		if _, err := b.node.ReadIndex(timeoutCtx); err != nil {
			return err
		}
		caughtUp = true
	}
	if minIndex > 0 {
		timeoutCtx, cancel := context.WithTimeout(ctx, catchUpTimeout)
		defer cancel()
		if err := b.machine.WaitApplied(timeoutCtx, minIndex); err != nil {
			if errors.Is(err, context.DeadlineExceeded) {
				applied, _ := b.machine.AppliedPosition()
				return job.Errorf(job.Unavailable, "node_lagging", "this node has applied log index %d and has not reached min_index %d", applied, minIndex).
					WithHint("retry, or use another node")
			}
			return err
		}
		caughtUp = true
	}
	applied, _ := b.machine.AppliedPosition()
	if flush && !caughtUp {
		r.SetIndexHeader(min(applied, b.machine.FlushedIndex()))
		return nil
	}
	r.SetIndexHeader(applied)
	if flush {
		return b.machine.Flush(ctx)
	}
	return nil
}

// CatchUpWithLeader waits until this node has applied every write that any node has acknowledged.
func (b *Backend) CatchUpWithLeader(ctx context.Context) error {
	timeoutCtx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, err := b.node.ReadIndex(timeoutCtx)
	return err
}

// AgentsInNamespace returns the agents of a namespace, sorted by ID.
func (b *Backend) AgentsInNamespace(namespace string) []*model.Agent {
	return slices.DeleteFunc(b.machine.Agents(), func(a *model.Agent) bool { return a.Namespace != namespace })
}
