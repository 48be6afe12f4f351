package api

import "github.com/orrery-io/orrery/api/job"

// LimitRequest is the body of PUT /v1/limits/{key}.
type LimitRequest struct {
	// Description is a human-readable description.
	Description string `json:"description,omitempty" maxLength:"1000"`
	// Concurrency is the maximum number of units that jobs with this key may use at the same time. A job uses
	// one unit by default. If you omit this field, the limit that the jobs were submitted with applies.
	Concurrency int `json:"concurrency,omitempty" minimum:"1"`
	// Rate is the maximum rate at which jobs with this key may start, in units per period. A job uses one unit
	// by default. If you omit this field, the rate limit that the jobs were submitted with applies.
	Rate *job.RateLimit `json:"rate,omitempty"`
	// Weight is the share of the tenant with this fairness key, or of the queue for the key queue:NAME,
	// relative to the default weight of 1.
	Weight int `json:"weight,omitempty" minimum:"1" maximum:"1000"`
}

// Limit is the declaration and current usage of a concurrency, rate or fairness key.
type Limit struct {
	job.Limit
	// Declared is true if a limit was declared for this exact key or pattern. False if the key is listed only
	// because jobs use it.
	Declared bool `json:"declared"`
	// Usage is the key's current usage, as reported by the leader. Absent if the key is a pattern, if no job
	// currently uses the key, or if the cluster has no leader.
	Usage *KeyUsage `json:"usage,omitempty"`
}

// LimitList lists declared limits and the keys that jobs currently use.
type LimitList struct {
	Limits []Limit `json:"limits"`
	// OmittedKeyCount is the number of keys in use that are not listed. Use a longer prefix to find them.
	OmittedKeyCount int `json:"omitted_keys,omitempty"`
}

// KeyUsage is the current usage of a limit key.
type KeyUsage struct {
	// Key is the concurrency, rate or fairness key.
	Key string `json:"key"`
	// Concurrency is the effective concurrency limit. This is the limit declared for the key. If no limit is
	// declared, it is the limit that the newest jobs specify.
	//
	// Limits declared with PUT /v1/limits/{key} take precedence. Without them, the limits are the ones set on
	// the most recent jobs that use the key.
	Concurrency int `json:"concurrency,omitempty"`
	// Rate is the effective rate limit. This is the rate declared for the key. If no rate is declared, it is
	// the rate that the newest jobs specify.
	Rate *job.RateLimit `json:"rate,omitempty"`
	// RunningUnits is the number of units in use under the concurrency limit.
	RunningUnits int `json:"running,omitempty"`
	// Waiting is the number of jobs waiting for the key's concurrency or rate limit.
	Waiting int `json:"waiting,omitempty"`
	// WaitingIsLowerBound is true if counting stopped early, so more jobs may be waiting than the waiting
	// field reports.
	WaitingIsLowerBound bool `json:"waiting_is_lower_bound,omitempty"`
	// StartsIn is the time until the rate limit allows the next job to start.
	StartsIn job.Duration `json:"starts_in,omitempty"`
	// Per-queue usage for the tenant that this fairness key identifies.
	TenantUsageByQueue []TenantUsage `json:"tenant_usage,omitempty"`
}

// TenantUsage is the usage of a fairness key in one queue.
type TenantUsage struct {
	// Queue is the name of the queue.
	Queue string `json:"queue"`
	// Weight is the tenant's share of dispatches, relative to the default weight of 1.
	Weight int `json:"weight"`
	// RunningJobs is the number of the tenant's jobs that are dispatched or running.
	RunningJobs int `json:"running"`
}
