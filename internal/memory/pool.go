package memory

import (
	"context"
	"sync"
	"sync/atomic"
)

// Pool is a part of the budget that is taken and given back. Its methods may be called
// by any goroutine. A nil Pool has no bound.
type Pool struct {
	name       string
	limitBytes int64

	usedBytes      atomic.Int64
	rejectionCount atomic.Int64

	waiterCount   atomic.Int64
	mu            sync.Mutex
	bytesReleased chan struct{} // closed when something was given back; nil while nobody waits
}

// NewPool makes a pool of so many bytes. Its name is for the metrics.
func NewPool(name string, bytes int64) *Pool { return &Pool{name: name, limitBytes: bytes} }

// AcquireOrReject takes n bytes; false means that there is no room. Whoever finds the pool empty
// gets what it asks for, so that nothing valid is refused for ever.
func (p *Pool) AcquireOrReject(n int64) bool {
	ok := p.TryAcquire(n)
	if !ok {
		p.rejectionCount.Add(1)
	}
	return ok
}

// TryAcquire is Acquire for who waits when there is no room: it is not counted as refused.
func (p *Pool) TryAcquire(n int64) bool {
	if p == nil || n <= 0 {
		return true
	}
	for {
		used := p.usedBytes.Load()
		if used > 0 && used+n > p.limitBytes {
			return false
		}
		if p.usedBytes.CompareAndSwap(used, used+n) {
			return true
		}
	}
}

// AcquireWait takes n bytes as soon as there is room. Its error is the cause of ctx's end.
func (p *Pool) AcquireWait(ctx context.Context, n int64) error {
	if p.TryAcquire(n) {
		return nil
	}
	p.waiterCount.Add(1)
	defer p.waiterCount.Add(-1)
	for {
		p.mu.Lock()
		if p.bytesReleased == nil {
			p.bytesReleased = make(chan struct{})
		}
		released := p.bytesReleased
		p.mu.Unlock()
		if p.TryAcquire(n) { // what was given back before room was there
			return nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			p.rejectionCount.Add(1)
			return context.Cause(ctx)
		}
	}
}

// Release gives n bytes back.
func (p *Pool) Release(n int64) {
	if p == nil || n <= 0 {
		return
	}
	p.usedBytes.Add(-n)
	if p.waiterCount.Load() == 0 {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bytesReleased != nil {
		close(p.bytesReleased)
		p.bytesReleased = nil
	}
}

// UsedBytes is what is taken.
func (p *Pool) UsedBytes() int64 {
	if p == nil {
		return 0
	}
	return p.usedBytes.Load()
}
