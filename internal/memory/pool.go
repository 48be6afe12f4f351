package memory

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/orrery-io/orrery/internal/share"
)

// Pool is a share of the memory budget from which callers acquire and release bytes. It is safe for
// concurrent use. A nil Pool is unlimited.
type Pool struct {
	name       string
	limitBytes int64

	usedBytes      atomic.Int64
	rejectionCount atomic.Int64

	waiterCount   atomic.Int64
	mu            sync.Mutex
	bytesReleased chan struct{} // closed by Release to wake waiters, and created on demand
	tenants       share.Ledger  // the bytes acquired through Accounts
}

// NewPool returns a pool of the given size in bytes. The name becomes the value of the "pool" label
// in metrics.
func NewPool(name string, bytes int64) *Pool { return &Pool{name: name, limitBytes: bytes} }

// AcquireOrReject acquires n bytes without waiting and reports whether it succeeded. A failure is
// counted in the rejection metric.
//
// If the pool is completely unused, a request of any size succeeds. Without this exception, a valid
// request that is larger than the pool could never succeed.
func (p *Pool) AcquireOrReject(n int64) bool {
	ok := p.TryAcquire(n)
	if !ok {
		p.rejectionCount.Add(1)
	}
	return ok
}

// TryAcquire is like AcquireOrReject but does not count a failure as a rejection. Use it if the
// caller will wait and retry.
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

// AcquireWait waits until n bytes are available and acquires them. If ctx is done first, it returns
// context.Cause(ctx).
func (p *Pool) AcquireWait(ctx context.Context, n int64) error {
	return p.retryAfterRelease(ctx, func() bool { return p.TryAcquire(n) })
}

// retryAfterRelease calls tryAcquire now and after each release, until it succeeds or ctx is done.
func (p *Pool) retryAfterRelease(ctx context.Context, tryAcquire func() bool) error {
	if tryAcquire() {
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
		if tryAcquire() { // retry before waiting, in case a Release freed memory before this goroutine obtained the channel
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

// Release returns n bytes to the pool and wakes any waiters.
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

// LimitBytes returns the capacity of the pool, which must not be nil.
func (p *Pool) LimitBytes() int64 { return p.limitBytes }

// UsedBytes returns the number of bytes currently acquired.
func (p *Pool) UsedBytes() int64 {
	if p == nil {
		return 0
	}
	return p.usedBytes.Load()
}
