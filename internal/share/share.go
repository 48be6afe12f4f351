package share

import "github.com/orrery-io/orrery/internal/model"

// Tenant identifies the user of a shared resource. The zero value may use all of a resource.
type Tenant struct {
	// Name is a namespace, or another name for clients that do not belong to one.
	Name string
	// Limited restricts the tenant to its default share.
	Limited bool
	// Admin lets the tenant use the capacity that is reserved for token-file administrators.
	Admin bool
}

// Ledger records how much of a resource each tenant uses. The zero value is empty. It is not safe
// for concurrent use.
type Ledger struct {
	total    int64
	byTenant map[string]int64
}

// Add changes a tenant's usage by n, which is negative for a release.
func (l *Ledger) Add(tenant string, n int64) {
	if l.byTenant == nil {
		l.byTenant = make(map[string]int64)
	}
	l.total += n
	if used := l.byTenant[tenant] + n; used == 0 {
		delete(l.byTenant, tenant)
	} else {
		l.byTenant[tenant] = used
	}
}

// Used returns a tenant's usage.
func (l *Ledger) Used(tenant string) int64 { return l.byTenant[tenant] }

// Total returns the usage of all tenants.
func (l *Ledger) Total() int64 { return l.total }

// Exceeds reports whether n more units would put a tenant above its default share of capacity. It
// returns false for a tenant that uses nothing, so that an item larger than the share can still be
// accepted. The caller must also check the total against the capacity.
func (l *Ledger) Exceeds(tenant string, n, capacity int64) bool {
	own := l.byTenant[tenant]
	return own > 0 && own+n > model.DefaultShare(capacity, l.total-own)
}
