package rest

import (
	"context"
	"net/http"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/token"
)

// RegisterLongRequest reserves memoryBytes for a request that waits or streams. The returned
// context is cancelled when ctx is done or the Server closes. The caller must call stop.
func (re *Response) RegisterLongRequest(ctx context.Context, memoryBytes int64) (_ context.Context, stop func(), err error) {
	pool := re.StreamMemoryPool()
	if err := pool.acquire(1, memoryBytes); err != nil {
		return nil, nil, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	unregister := re.server.longRequests.add(cancel)
	return ctx, func() {
		unregister()
		cancel(nil)
		pool.release(1, memoryBytes)
	}, nil
}

// RegisterStream is like RegisterLongRequest, but for a streamed response. The context is also
// cancelled when the client's token is revoked.
func (re *Response) RegisterStream(r *http.Request, memoryBytes int64) (_ context.Context, stop func(), _ error) {
	ctx, release, err := re.RegisterLongRequest(r.Context(), memoryBytes)
	if err != nil || re.TokenGrant == nil {
		return ctx, release, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	stopRevokeWatch := context.AfterFunc(re.TokenGrant.RevocationCtx, func() { cancel(token.ErrRevoked) })
	return ctx, func() {
		stopRevokeWatch()
		cancel(nil)
		release()
	}, nil
}

// RegisterCall reserves memoryBytes for a call to agents. The returned context is cancelled when
// the request ends, the Server closes or the client's token is revoked.
//
// It also returns two functions. Use end(cause) to cancel the context early. You must call stop()
// to release the reservation.
func (re *Response) RegisterCall(r *http.Request, memoryBytes int64) (_ context.Context, end context.CancelCauseFunc, stop func(), _ error) {
	pool := re.StreamMemoryPool()
	if err := pool.acquire(1, memoryBytes); err != nil {
		return nil, nil, nil, err
	}
	ctx, end := context.WithCancelCause(r.Context())
	unregister, stopRevokeWatch := re.server.longRequests.add(end), func() bool { return true }
	if re.TokenGrant != nil {
		stopRevokeWatch = context.AfterFunc(re.TokenGrant.RevocationCtx, func() { end(token.ErrRevoked) })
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
