package rest

import (
	"context"
	"net/http"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/access"
)

var errCallRevoked = job.Errorf(job.Unknown, job.ErrOutcomeUnknown.Code, "the call was cancelled, because your token was revoked or your roles changed; its handlers may have run")

// CheckNotRevoked returns an error if the client's token was revoked, or its roles changed, after
// the request was authenticated. Call it after any wait whose length the client controls.
func (re *Response) CheckNotRevoked() error {
	switch g := re.TokenGrant; {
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
func (re *Response) checkMaySendData(status int) error {
	if rt := re.Audit.Route; rt != nil && status < http.StatusBadRequest && (rt.Method == http.MethodGet || rt.Permission == access.View) {
		return re.CheckNotRevoked()
	}
	return nil
}

// RegisterLongRequest reserves memoryBytes for a request that waits or streams. The returned
// context is cancelled when ctx is done, the Server closes or the client's token is revoked. The
// caller must call stop.
func (re *Response) RegisterLongRequest(ctx context.Context, memoryBytes int64) (_ context.Context, stop func(), err error) {
	ctx, _, stop, err = re.register(ctx, memoryBytes, re.CheckNotRevoked)
	return ctx, stop, err
}

// RegisterCall is like RegisterLongRequest, for a call to agents. Use end(cause) to cancel the
// context early.
func (re *Response) RegisterCall(r *http.Request, memoryBytes int64) (_ context.Context, end context.CancelCauseFunc, stop func(), _ error) {
	return re.register(r.Context(), memoryBytes, func() error { return errCallRevoked })
}

func (re *Response) register(ctx context.Context, memoryBytes int64, revokedCause func() error) (_ context.Context, end context.CancelCauseFunc, stop func(), _ error) {
	if err := re.CheckNotRevoked(); err != nil {
		return nil, nil, nil, err
	}
	pool := re.StreamMemoryPool()
	if err := pool.acquire(1, memoryBytes); err != nil {
		return nil, nil, nil, err
	}
	ctx, end = context.WithCancelCause(ctx)
	unregister, stopRevokeWatch := re.server.longRequests.add(end), func() bool { return true }
	if re.TokenGrant != nil {
		stopRevokeWatch = context.AfterFunc(re.TokenGrant.RevocationCtx, func() { end(revokedCause()) })
	}
	return ctx, end, func() {
		stopRevokeWatch()
		unregister()
		end(nil)
		pool.release(1, memoryBytes)
	}, nil
}

// longRequestRegistry tracks open streams and waiting requests so that Server.Close can cancel them. The zero
// value is ready to use, and it is safe for concurrent use.
type longRequestRegistry struct {
	mu          sync.Mutex
	cancelsByID map[int64]context.CancelCauseFunc
	lastID      int64
	closed      bool
}

// add registers a cancel function and returns a function that unregisters it. If the registry is
// already closed, add calls the cancel function immediately.
func (l *longRequestRegistry) add(cancel context.CancelCauseFunc) (unregister func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		cancel(job.ErrClosed)
		return func() {}
	}
	if l.cancelsByID == nil {
		l.cancelsByID = map[int64]context.CancelCauseFunc{}
	}
	l.lastID++
	n := l.lastID
	l.cancelsByID[n] = cancel
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.cancelsByID, n)
	}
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
