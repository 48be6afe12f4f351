package rest

import (
	"cmp"
	"context"
	"net/http"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/access"
	"github.com/orrery-io/orrery/internal/model"
)

var errCallRevoked = job.Errorf(job.Unknown, job.ErrOutcomeUnknown.Code, "the call was cancelled, because your token was revoked or your roles changed; its handlers may have run")

// CheckNotRevoked returns an error if the client's token was revoked, or its roles changed, after
// the request was authenticated. Call it after any wait whose length the client controls.
func (x *Exchange) CheckNotRevoked() error {
	switch g := x.TokenGrant; {
	case g == nil:
	case g.RevocationCtx.Err() != nil:
		return context.Cause(g.RevocationCtx)
	case g.Recheck != nil:
		return g.Recheck()
	}
	return nil
}

// checkMaySendData calls CheckNotRevoked before a read's response is sent. A node that catches up
// during the request can apply a revocation and later data together. The response to a write is always
// sent, because the client needs its outcome.
func (x *Exchange) checkMaySendData(status int) error {
	if rt := x.Route; rt != nil && status < http.StatusBadRequest && (rt.Method == http.MethodGet || rt.Permission == access.View) {
		return x.CheckNotRevoked()
	}
	return nil
}

// RegisterLongRequest admits a request that waits or streams. The returned
// context is cancelled when ctx is done, the Server closes or the client's token is revoked. The
// caller must call stop.
func (x *Exchange) RegisterLongRequest(ctx context.Context) (_ context.Context, stop func(), err error) {
	ctx, _, stop, err = x.register(ctx, x.CheckNotRevoked)
	return ctx, stop, err
}

// RegisterCall is like RegisterLongRequest, for a call to agents. Use end(cause) to cancel the
// context early.
func (x *Exchange) RegisterCall() (_ context.Context, end context.CancelCauseFunc, stop func(), _ error) {
	return x.register(x.Context(), func() error { return errCallRevoked })
}

func (x *Exchange) register(ctx context.Context, revokedCause func() error) (_ context.Context, end context.CancelCauseFunc, stop func(), _ error) {
	if err := cmp.Or(x.Query.Err(), x.CheckNotRevoked()); err != nil {
		return nil, nil, nil, err
	}
	if x.MemoryExhausted() {
		return nil, nil, nil, ErrTooManyStreams
	}
	s, namespace := x.server, cmp.Or(x.Namespace, x.StreamNamespace)
	var quota int64
	if s.Quotas != nil {
		quota = s.Quotas(namespace).Streams
	}
	ctx, end = context.WithCancelCause(ctx)
	unregister, err := s.longRequests.add(end, namespace, quota, s.MemoryBudget.MaxStreams)
	if err != nil {
		end(nil)
		return nil, nil, nil, err
	}
	stopRevokeWatch := func() bool { return true }
	if x.TokenGrant != nil {
		stopRevokeWatch = context.AfterFunc(x.TokenGrant.RevocationCtx, func() { end(revokedCause()) })
	}
	return ctx, end, func() {
		stopRevokeWatch()
		unregister()
		end(nil)
	}, nil
}

// longRequestRegistry tracks open streams and waiting requests so that Server.Close can cancel them.
// It is safe for concurrent use.
type longRequestRegistry struct {
	mu          sync.Mutex
	cancelsByID map[int64]context.CancelCauseFunc
	byNamespace map[string]int64
	lastID      int64
	closed      bool
}

// add registers a cancel function, unless the namespace's quota or the node's limit has been reached.
// Zero means no limit. If the registry is already closed, add calls the cancel function immediately.
func (l *longRequestRegistry) add(cancel context.CancelCauseFunc, namespace string, quota int64, limit int) (unregister func(), _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch open := l.byNamespace[namespace]; {
	case l.closed:
		cancel(job.ErrClosed)
	case quota > 0 && open >= quota:
		return nil, model.ErrQuotaExceeded(namespace, job.QuotaStreams, open, quota, "close some streams, calls or waiting requests, or use another node")
	case limit > 0 && len(l.cancelsByID) >= limit:
		return nil, ErrTooManyStreams
	}
	l.lastID++
	id := l.lastID
	l.cancelsByID[id] = cancel
	l.byNamespace[namespace]++
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.cancelsByID, id)
		if l.byNamespace[namespace]--; l.byNamespace[namespace] == 0 {
			delete(l.byNamespace, namespace)
		}
	}, nil
}

func (l *longRequestRegistry) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for _, cancel := range l.cancelsByID {
		cancel(job.ErrClosed)
	}
}

func (l *longRequestRegistry) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

func (l *longRequestRegistry) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.cancelsByID)
}

// OpenStreams returns the number of streams, calls and waiting requests that the request's namespace
// has on this node.
func (x *Exchange) OpenStreams() int64 {
	l := &x.server.longRequests
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.byNamespace[x.Namespace]
}
