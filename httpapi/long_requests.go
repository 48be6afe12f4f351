package httpapi

import (
	"context"
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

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
