package memory

import (
	"context"

	"github.com/orrery-io/orrery/internal/share"
)

const (
	// adminReserveBytes is how much an administrator may use of a pool that other tenants have
	// filled. It is enough for one page of a list.
	adminReserveBytes = 4 << 20
	// The default share does not apply to a request if the tenant's other requests use less than
	// 1/smallUsageDivisor of the pool. The largest valid request can be larger than the share.
	smallUsageDivisor = 16
)

// Account is one tenant's access to a Pool. Its methods are like those of Pool, but also enforce the
// tenant's default share. It is safe for concurrent use.
type Account struct {
	pool      *Pool
	tenant    share.Tenant
	heldBytes int64
}

// For returns a tenant's access to the pool. Release bytes through an Account of the tenant that
// acquired them.
func (p *Pool) For(tenant share.Tenant) Account { return Account{pool: p, tenant: tenant} }

// Holding returns an Account for a request that has already acquired n bytes and needs more.
func (a Account) Holding(n int64) Account {
	a.heldBytes = n
	return a
}

// TryAcquire acquires n bytes without waiting and reports whether it succeeded.
func (a Account) TryAcquire(n int64) bool {
	p := a.pool
	if p == nil || n <= 0 {
		return true
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	own := p.tenants.Used(a.tenant.Name)
	switch {
	case a.tenant.Admin && own+n <= adminReserveBytes && p.tenants.Total() > own:
		p.usedBytes.Add(n)
	case a.tenant.Limited && own-a.heldBytes > p.limitBytes/smallUsageDivisor && p.tenants.Exceeds(a.tenant.Name, n, p.limitBytes):
		return false
	case !p.TryAcquire(n):
		return false
	}
	p.tenants.Add(a.tenant.Name, n)
	return true
}

// AcquireOrReject is like TryAcquire, but counts a failure in the rejection metric.
func (a Account) AcquireOrReject(n int64) bool {
	ok := a.TryAcquire(n)
	if !ok {
		a.pool.rejectionCount.Add(1)
	}
	return ok
}

// AcquireWait waits until n bytes are available to the tenant and acquires them. If ctx is done
// first, it returns context.Cause(ctx).
func (a Account) AcquireWait(ctx context.Context, n int64) error {
	return a.pool.retryAfterRelease(ctx, func() bool { return a.TryAcquire(n) })
}

// Release returns n bytes to the pool and wakes any waiters.
func (a Account) Release(n int64) {
	p := a.pool
	if p == nil || n <= 0 {
		return
	}
	p.mu.Lock()
	p.tenants.Add(a.tenant.Name, -n)
	p.mu.Unlock()
	p.Release(n)
}
