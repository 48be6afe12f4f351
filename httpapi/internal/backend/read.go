package backend

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/ctxutil"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/textutil"
)

// ConsistencyParams returns the documentation of the query parameters that BeginRead and
// EnsureReadConsistency use.
func ConsistencyParams() []rest.Param {
	return []rest.Param{
		{Name: "consistency", Kind: "string", Enum: []string{"stale", "linearizable"}, Doc: "By default, the response includes every write that any node acknowledged before the request, or else has the Orrery-Stale header. " +
			"With linearizable, the request fails instead of returning stale data. With stale, the node does not contact the leader."},
		{Name: "min_index", Kind: "integer", Doc: "Wait until the node has applied this log index, usually the Orrery-Index header of an earlier response. " +
			"Returns 503 (node_lagging) if the node does not catch up within 5 seconds."},
	}
}

const (
	// catchUpTimeout limits how long a request that needs current data waits for this node to catch up.
	catchUpTimeout = 5 * time.Second
	// staleAfter is how long a default read waits before it uses stale data. It outlasts a normal election.
	staleAfter = 3 * time.Second
)

var errStale = job.Errorf(job.Unavailable, job.ErrNotLeader.Code, "this node cannot catch up with a leader, so its data may be stale").
	WithHint("retry, or use another node; `orrery cluster status` shows whether the cluster has a quorum")

// BeginRead waits until this node has applied every committed write. If that is not possible, it marks
// the response as stale, or rejects a request that needs current data. The router calls it for every read.
func (b *Backend) BeginRead(ctx context.Context, r *rest.Response, q *rest.Query) error {
	switch consistency, _ := q.String("consistency"); consistency {
	case "":
	case "linearizable":
		return b.CatchUpOnce(ctx, r)
	case "stale":
		r.Header().Set(rest.StaleHeader, "true")
		return nil
	default:
		q.AddErrorf("invalid_value", "consistency", "is %q; it must be stale or linearizable", textutil.Excerpt(consistency))
		return q.Err()
	}
	if b.tryCatchUp(ctx) {
		r.CaughtUpWithLeader = true
		return nil
	}
	r.Stale = true
	r.Header().Set(rest.StaleHeader, "true")
	if _, waits := q.Values["wait"]; waits {
		return errStale
	}
	return nil
}

// tryCatchUp reports whether this node caught up with a leader within staleAfter. The time that the node
// has already spent without a leader counts, so reads stay fast during an outage.
func (b *Backend) tryCatchUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, staleAfter-b.node.LeaderlessFor())
	defer cancel()
	for { // ReadIndex does not wait for a standalone node to elect itself
		_, err := b.node.ReadIndex(ctx)
		if !errors.Is(err, job.ErrNotLeader) || !ctxutil.Sleep(ctx, 20*time.Millisecond) {
			return err == nil
		}
	}
}

// DistrustIfStale makes a stale node's "not found" or "forbidden" error retryable, because the node may
// have missed the write that created the resource or granted the role.
func DistrustIfStale(r *rest.Response, err error) error {
	if kind := job.KindOf(err); r.Stale && (kind == job.NotFound || kind == job.Forbidden) {
		return errStale
	}
	return err
}

// EnsureReadConsistency waits until this node has applied the request's "min_index", and then sets the
// Orrery-Index header. If q has collected validation errors, it returns them without waiting.
func (b *Backend) EnsureReadConsistency(ctx context.Context, r *rest.Response, q *rest.Query) error {
	minIndex := uint64(q.Integer("min_index", 0, 0, 1<<62)) //nolint:gosec // not negative
	if err := q.Err(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	err := b.machine.WaitApplied(ctx, minIndex)
	applied, _ := b.machine.AppliedPosition()
	if errors.Is(err, context.DeadlineExceeded) {
		return job.Errorf(job.Unavailable, "node_lagging", "this node has applied log index %d and has not reached min_index %d", applied, minIndex).
			WithHint("retry, or use another node")
	}
	r.SetIndexHeader(applied)
	return err
}

// PrepareJSONRead checks that the client accepts JSON and then calls EnsureReadConsistency.
func (b *Backend) PrepareJSONRead(response *rest.Response, r *http.Request, q *rest.Query) error {
	if _, err := rest.NegotiateMediaType(r, rest.MediaJSON); err != nil {
		return err
	}
	return b.EnsureReadConsistency(r.Context(), response, q)
}

// PrepareJSONReadWithFlush is like PrepareJSONRead, but is for lists that are read from the
// database rather than from memory. It also flushes recent changes to the database.
func (b *Backend) PrepareJSONReadWithFlush(response *rest.Response, r *http.Request, q *rest.Query) error {
	if err := b.PrepareJSONRead(response, r, q); err != nil {
		return err
	}
	return b.machine.Flush(r.Context())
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
