package api

import "github.com/orrery-io/orrery/api/job"

// NamespaceRequest is the body of PUT /v1/namespaces/{name}.
type NamespaceRequest struct {
	Description string `json:"description,omitempty" doc:"For people." maxLength:"1000"`
}

// Namespace is a namespace with counts of its resources.
type Namespace struct {
	job.Namespace
	Jobs      map[job.State]int64 `json:"jobs" doc:"How many jobs it has in each state; states without any are left out."`
	Schedules int                 `json:"schedules" doc:"How many schedules it has."`
	Types     int                 `json:"types" doc:"Of how many types of jobs something is said in it."`
	Agents    int                 `json:"agents" doc:"How many of its agents are connected."`
}

// NamespaceList lists all namespaces.
type NamespaceList struct {
	Namespaces []Namespace `json:"namespaces" doc:"The default one first, then by name."`
}
