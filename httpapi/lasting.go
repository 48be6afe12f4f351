package httpapi

import (
	"context"
	"sync"

	"github.com/orrery-io/orrery/api/job"
)

// lasting are requests that may last, streams and waits: they end when the API closes. The
// zero lasting has none. Safe for concurrent use.
type lasting struct {
	mu      sync.Mutex
	cancels map[int64]context.CancelCauseFunc
	newest  int64
	closed  bool
}

// add has cancel called at the end, at once when that has come, until forget is called.
func (l *lasting) add(cancel context.CancelCauseFunc) (forget func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closed {
		cancel(job.ErrClosed)
		return func() {}
	}
	if l.cancels == nil {
		l.cancels = map[int64]context.CancelCauseFunc{}
	}
	l.newest++
	n := l.newest
	l.cancels[n] = cancel
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.cancels, n)
	}
}

func (l *lasting) close() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for _, cancel := range l.cancels {
		cancel(job.ErrClosed)
	}
}

func (l *lasting) isClosed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.closed
}

func (l *lasting) count() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.cancels)
}
