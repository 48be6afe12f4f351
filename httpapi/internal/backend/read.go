package backend

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/shared/ctxutil"
)

const (
	// catchUpTimeout limits how long a request that needs current data waits for this node to catch up.
	catchUpTimeout = 5 * time.Second
	// staleAfter is how long a default read waits before it uses stale data. It outlasts a normal election.
	staleAfter = 3 * time.Second
)

var errStale = job.Errorf(job.Unavailable, job.ErrNotLeader.Code, "this node cannot catch up with a leader, so its data may be stale").
	WithHint("retry, or use another node; %s shows whether the cluster has a quorum", job.ActionShowCluster.Action().AsCommand())

// BeginRead waits until this node has applied every committed write. If that is not possible, it marks
// the response as stale, or rejects a request that needs current data. The router calls it for every read.
func (b *Backend) BeginRead(x *rest.Exchange) error {
	switch x.Query.Choice("consistency", "stale", "linearizable") {
	case "linearizable":
		return b.CatchUpOnce(x)
	case "stale":
		x.Header().Set(rest.StaleHeader, "true")
		return nil
	}

	if b.TryCatchUp(x.Context()) {
		x.CaughtUpWithLeader = true
		return nil
	}
	x.Stale = true
	x.Header().Set(rest.StaleHeader, "true")
	if _, waits := x.Query.Values["wait"]; waits {
		return errStale
	}
	return nil
}

// TryCatchUp reports whether this node caught up with a leader within staleAfter. The time that the node
// has already spent without a leader counts, so reads stay fast during an outage.
func (b *Backend) TryCatchUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, staleAfter-b.Node.LeaderlessFor())
	defer cancel()
	// ReadIndex fails immediately while a standalone node is still electing itself, so retry until ctx
	// ends.
	for {
		_, err := b.Node.ReadIndex(ctx)
		if !errors.Is(err, job.ErrNotLeader) || !ctxutil.Sleep(ctx, 20*time.Millisecond) {
			return err == nil
		}
	}
}

// DistrustIfStale makes a stale node's "not found" or "forbidden" error retryable, because the node may
// have missed the write that created the resource or granted the role.
func DistrustIfStale(x *rest.Exchange, err error) error {
	if kind := job.KindOf(err); x.Stale && (kind == job.NotFound || kind == job.Forbidden) {
		return errStale
	}
	return err
}

// FlushForRead flushes recent changes to the database, for a list that is not read from memory. It first
// reports any invalid parameter that the handler has parsed.
func (b *Backend) FlushForRead(x *rest.Exchange) error {
	if err := x.Query.Err(); err != nil {
		return err
	}
	return b.Machine.Flush(x.Context())
}

// CatchUpWithLeader waits until this node has applied every write that any node has acknowledged.
func (b *Backend) CatchUpWithLeader(ctx context.Context) error {
	timeoutCtx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	_, err := b.Node.ReadIndex(timeoutCtx)
	return err
}

// AgentsInNamespace returns the agents of a namespace, sorted by ID.
func (b *Backend) AgentsInNamespace(namespace string) []*model.Agent {
	return slices.DeleteFunc(b.Machine.Agents(), func(a *model.Agent) bool { return a.Namespace != namespace })
}

// AwaitMinIndex waits until this node has applied the request's "min_index", and then sets the
// Orrery-Index header. The router calls it for every authorized read.
func (b *Backend) AwaitMinIndex(x *rest.Exchange) error {
	minIndex := MinIndex(x)
	if x.Route.PollsByIndex && x.Query.WaitDuration() > 0 {
		// This is a long poll whose handler interprets min_index itself, so do not wait for it here.
		minIndex = 0
	}
	if err := x.Query.Err(); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(x.Context(), catchUpTimeout)
	defer cancel()
	err := b.Machine.WaitApplied(ctx, minIndex)
	applied, _ := b.Machine.AppliedPosition()
	if errors.Is(err, context.DeadlineExceeded) {
		return job.Errorf(job.Unavailable, "node_lagging", "this node has applied log index %d and has not reached min_index %d",
			applied, minIndex).
			WithHint("retry, or use another node")
	}
	x.SetIndexHeader(applied)
	return err
}

// MinIndex returns the request's "min_index" parameter.
func MinIndex(x *rest.Exchange) uint64 { return uint64(x.Query.Integer("min_index", 0, 0, 1<<62)) }

// ReportAppliedIndex raises the Orrery-Index header so that it covers everything that was read so far.
func (b *Backend) ReportAppliedIndex(x *rest.Exchange) {
	applied, _ := b.Machine.AppliedPosition()
	x.RaiseIndexHeader(applied)
}
