// Package share keeps one tenant from using all of a resource that several tenants need.
//
// The owner of a resource records each tenant's usage in a [Ledger]. It rejects or delays a tenant
// that would exceed its default share, which is half of what the other tenants leave free. The rule
// needs no configuration, and does not depend on the number of tenants.
//
// The state machine uses this package, so it must be deterministic.
package share
