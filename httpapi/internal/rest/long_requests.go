package rest

import (
	"context"
	"net/http"
	"sync"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/token"
)

// OpenLongRequest returns a context for something that may last: it ends with the request,
// and when the API closes. The caller calls stop. It is refused when there are so many
// that there is no room for so many bytes.
func (w *Response) OpenLongRequest(ctx context.Context, room int64) (_ context.Context, stop func(), err error) {
	if !w.server.Memory.Streams.Acquire(room) {
		return nil, nil, errTooManyStreams
	}
	ctx, cancel := context.WithCancelCause(ctx)
	forget := w.server.longRequests.add(cancel)
	return ctx, func() {
		forget()
		cancel(nil)
		w.server.Memory.Streams.Release(room)
	}, nil
}

// OpenStream is open for an answer that goes on: it ends also when the token is withdrawn
// that the request came with.
func (w *Response) OpenStream(r *http.Request, room int64) (_ context.Context, stop func(), _ error) {
	ctx, shut, err := w.OpenLongRequest(r.Context(), room)
	if err != nil || w.Grant == nil {
		return ctx, shut, err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	forget := context.AfterFunc(w.Grant.Valid, func() { cancel(token.ErrRevoked) })
	return ctx, func() {
		forget()
		cancel(nil)
		shut()
	}, nil
}

// OpenCall is openStream for a call. The context is the only one that a call needs: who has it can end it,
// with a cause.
func (w *Response) OpenCall(r *http.Request, room int64) (_ context.Context, end context.CancelCauseFunc, stop func(), _ error) {
	if !w.server.Memory.Streams.Acquire(room) {
		return nil, nil, nil, errTooManyStreams
	}
	ctx, end := context.WithCancelCause(r.Context())
	forget, keep := w.server.longRequests.add(end), func() bool { return true }
	if w.Grant != nil {
		keep = context.AfterFunc(w.Grant.Valid, func() { end(token.ErrRevoked) })
	}
	return ctx, end, func() {
		keep()
		forget()
		end(nil)
		w.server.Memory.Streams.Release(room)
	}, nil
}

// longRequests are requests that may last, streams and waits: they end when the API closes. The
// zero lasting has none. Safe for concurrent use.
type longRequests struct {
	mu      sync.Mutex
	cancels map[int64]context.CancelCauseFunc
	lastID  int64
	closed  bool
}

// add has cancel called at the end, at once when that has come, until forget is called.
func (l *longRequests) add(cancel context.CancelCauseFunc) (forget func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		cancel(job.ErrClosed)
		return func() {}
	}
	if l.cancels == nil {
		l.cancels = map[int64]context.CancelCauseFunc{}
	}
	l.lastID++
	n := l.lastID
	l.cancels[n] = cancel
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.cancels, n)
	}
}

func (l *longRequests) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for _, cancel := range l.cancels {
		cancel(job.ErrClosed)
	}
}

func (l *longRequests) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

func (l *longRequests) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.cancels)
}
