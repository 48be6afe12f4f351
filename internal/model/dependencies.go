package model

import "github.com/orrery-io/orrery/api/job"

//go:generate go run ../cmd/msgpgen dependencies.go

//msgp:replace job.ID with:int64

// Relations holds a job's internal links to other jobs and is not exposed in the API. In canonical
// form, an empty list is nil, and a job without links has a nil *Relations.
type Relations struct {
	// DedupKey is the deduplication key that the job holds, or "". Later submissions find the job
	// by this key.
	DedupKey string `msg:"c,omitempty"`
	// Dependents lists the jobs that are waiting for this job to finish, oldest first.
	// DependentsAwaitingRetry lists the dependents that were notified of this job's failure, and
	// are now waiting for it to be retried.
	//
	// A new version of the job's row shares the backing arrays of these slices with the old
	// version. This is safe because only the newest version appends to them.
	Dependents              []job.ID `msg:"d,omitempty"`
	DependentsAwaitingRetry []job.ID `msg:"p,omitempty"`
}

// NotifyingDependents reports whether the job has finished but still has dependents to notify.
func (j *Job) NotifyingDependents() bool {
	return j.Relations != nil && j.Relations.Dependents != nil && j.State.Terminal()
}

// HasDependents reports whether other jobs wait for this one.
func (j *Job) HasDependents() bool {
	return j.Relations != nil && (j.Relations.Dependents != nil || j.Relations.DependentsAwaitingRetry != nil)
}
