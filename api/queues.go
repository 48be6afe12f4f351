package api

import "github.com/orrery-io/orrery/api/job"

// Queue is a queue with its job counts.
type Queue struct {
	job.Queue
	Counts map[job.State]int64 `json:"counts" doc:"The number of jobs in each state. States with no jobs are omitted."`
	QueueActivity
	Types              []TypeStats    `json:"types,omitempty" doc:"Statistics for up to 100 job types, starting with the type that has the most waiting and running jobs. Omitted in queue lists."`
	OmittedTypeCount   int            `json:"omitted_types,omitempty" doc:"The number of job types that are not listed."`
	Tenants            []TenantStatus `json:"tenants,omitempty" doc:"Up to 100 tenants of the queue, in the order in which the fair queue will serve them. Omitted in queue lists."`
	OmittedTenantCount int            `json:"omitted_tenants,omitempty" doc:"The number of tenants that are not listed."`
}

// QueueList lists all queues, ordered by name.
type QueueList struct {
	Queues []Queue `json:"queues"`
}

// TenantStatus is the status of one tenant in a queue's fair scheduling.
type TenantStatus struct {
	// Tenant is the fairness key. "" represents all jobs that have no fairness key.
	Tenant string `json:"tenant"`
	Weight int    `json:"weight"`
	// Running is the number of the tenant's jobs that use a slot.
	Running int `json:"running"`
	// Waiting is the number of the tenant's pending jobs. If counting stopped early,
	// WaitingIsLowerBound is set and the actual number may be higher.
	Waiting             int  `json:"waiting"`
	WaitingIsLowerBound bool `json:"waiting_is_lower_bound,omitempty"`
}
