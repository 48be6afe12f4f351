package api

import "github.com/orrery-io/orrery/api/job"

// Queue is a queue with its job counts.
type Queue struct {
	job.Queue
	Counts map[job.State]int64 `json:"counts" doc:"How many jobs there are in each state; states without any are left out."`
	QueueActivity
	Types              []TypeStats    `json:"types,omitempty" doc:"By type, those first of which most are waiting or running; 100 at most. Lists of queues leave them out."`
	OmittedTypeCount   int            `json:"more_types,omitempty" doc:"How many types are left out."`
	Tenants            []TenantStatus `json:"turns,omitempty" doc:"The tenants of the queue, in the order in which they have their turns; 100 at most. Lists of queues leave them out."`
	OmittedTenantCount int            `json:"more_turns,omitempty" doc:"How many tenants are left out."`
}

// QueueList lists all queues, ordered by name.
type QueueList struct {
	Queues []Queue `json:"queues"`
}

// TenantStatus is the status of one tenant in a queue's fair scheduling.
type TenantStatus struct {
	// Tenant is a fairness key; "" stands for all jobs without one.
	Tenant string `json:"tenant"`
	Weight int    `json:"weight"`
	// Running is how many of its jobs agents have.
	Running int `json:"running"`
	// Waiting is the number of the tenant's pending jobs. WaitingIsLowerBound is set if not all of
	// them were counted.
	Waiting             int  `json:"waiting"`
	WaitingIsLowerBound bool `json:"more,omitempty"`
}
