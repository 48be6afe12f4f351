package api

import "github.com/orrery-io/orrery/api/job"

// LimitRequest is the body of PUT /v1/limits/{key}.
type LimitRequest struct {
	Description string         `json:"description,omitempty" doc:"A human-readable description." maxLength:"1000"`
	Concurrency int            `json:"concurrency,omitempty" doc:"The maximum number of units that jobs with this key may use at the same time. A job uses one unit by default. If you omit this field, the limit that the jobs were submitted with applies." minimum:"1"`
	Rate        *job.RateLimit `json:"rate,omitempty" doc:"The maximum rate at which jobs with this key may start, in units per period. A job uses one unit by default. If you omit this field, the rate limit that the jobs were submitted with applies."`
	Weight      int            `json:"weight,omitempty" doc:"The fair-queue weight of the tenant with this fairness key, relative to the default weight of 1." minimum:"1" maximum:"1000"`
}

// Limit is the declaration and current usage of a concurrency, rate or fairness key.
type Limit struct {
	job.Limit
	Declared bool      `json:"declared" doc:"True if a limit was declared for this exact key or pattern. False if the key is listed only because jobs use it."`
	Usage    *KeyUsage `json:"usage,omitempty" doc:"The key's current usage, as reported by the leader. Absent if the key is a pattern, if no job currently uses the key, or if the cluster has no leader."`
}

// LimitList lists declared limits and the keys that jobs currently use.
type LimitList struct {
	Limits          []Limit `json:"limits"`
	OmittedKeyCount int     `json:"omitted_keys,omitempty" doc:"The number of keys in use that are not listed. Use a longer prefix to find them."`
}

// KeyUsage is the current usage of a limit key.
type KeyUsage struct {
	Key string `json:"key"`
	// Concurrency and Rate are the limits in effect for the key. Limits declared with PUT
	// /v1/limits/{key} take precedence. Without them, the limits are the ones set on the most
	// recent jobs that use the key. A zero Concurrency or a nil Rate means no limit.
	Concurrency int            `json:"concurrency,omitempty"`
	Rate        *job.RateLimit `json:"rate,omitempty"`
	// RunningUnits is the number of units of the concurrency limit that are in use.
	RunningUnits int `json:"running,omitempty"`
	// Waiting is the number of jobs that are waiting because one of the key's limits is full. If
	// counting stopped early, WaitingIsLowerBound is set and the actual number may be higher.
	Waiting             int  `json:"waiting,omitempty"`
	WaitingIsLowerBound bool `json:"waiting_is_lower_bound,omitempty"`
	// StartsIn is the time until the rate limit allows the next job to start. Zero means now.
	StartsIn job.Duration `json:"starts_in,omitempty"`
	// TenantUsageByQueue has one entry for each queue in which this key is used as a fairness key.
	TenantUsageByQueue []TenantUsage `json:"tenant_usage,omitempty"`
}

// TenantUsage is the usage of a fairness key in one queue.
type TenantUsage struct {
	Queue  string `json:"queue"`
	Weight int    `json:"weight"`
	// RunningJobs is the number of the tenant's jobs that use a slot.
	RunningJobs int `json:"running"`
}
