package api

import "github.com/orrery-io/orrery/api/job"

// LimitRequest is the body of PUT /v1/limits/{key}.
type LimitRequest struct {
	Description string         `json:"description,omitempty" doc:"What it is for." maxLength:"500"`
	Concurrency int            `json:"concurrency,omitempty" doc:"How many units may run at once; without it, what the jobs say." minimum:"1"`
	Rate        *job.RateLimit `json:"rate,omitempty" doc:"How many units may start per time; without it, what the jobs say."`
	Weight      int            `json:"weight,omitempty" doc:"How many turns those have whose fairness key it is, where others have one." minimum:"1" maximum:"1000"`
}

// Limit is the declaration and current usage of a concurrency, rate or fairness key.
type Limit struct {
	job.Limit
	Declared bool      `json:"declared" doc:"This very key, or pattern, was declared; otherwise jobs name it."`
	Usage    *KeyUsage `json:"use,omitempty" doc:"What is going on with the key, as the leader knows; absent for a pattern, for a key that no job names now, and while there is no leader."`
}

// LimitList lists declared limits and the keys that jobs currently use.
type LimitList struct {
	Limits          []Limit `json:"limits"`
	OmittedKeyCount int     `json:"more,omitempty" doc:"How many keys in use are not listed; a longer prefix finds them."`
}

// KeyUsage is the current usage of a limit key.
type KeyUsage struct {
	Key string `json:"key"`
	// Concurrency and Rate are in force: what is declared for the key, else what the newest
	// jobs say. Zero and nil are none.
	Concurrency int            `json:"concurrency,omitempty"`
	Rate        *job.RateLimit `json:"rate,omitempty"`
	// RunningUnits are the units that count against its concurrency.
	RunningUnits int `json:"running,omitempty"`
	// Waiting counts the jobs that wait because one of the key's limits is full. WaitingIsLowerBound
	// is set if not all of them were counted.
	Waiting             int  `json:"waiting,omitempty"`
	WaitingIsLowerBound bool `json:"more,omitempty"`
	// StartsIn is when the next job may start, by its rate; zero is now.
	StartsIn job.Duration `json:"starts_in,omitempty"`
	// TenantUsageByQueue describes the key's use as a fairness key in each queue.
	TenantUsageByQueue []TenantUsage `json:"turns,omitempty"`
}

// TenantUsage is the usage of a fairness key in one queue.
type TenantUsage struct {
	Queue  string `json:"queue"`
	Weight int    `json:"weight"`
	// RunningJobs is how many of its jobs agents have.
	RunningJobs int `json:"jobs"`
}
