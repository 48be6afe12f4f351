package fsm

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/internal/apply/agents"
	"github.com/orrery-io/orrery/fsm/internal/apply/entry"
	"github.com/orrery-io/orrery/fsm/internal/apply/jobs"
	"github.com/orrery-io/orrery/fsm/internal/apply/resources"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/fsm/internal/apply/store"
	"github.com/orrery-io/orrery/internal/model"
)

// ErrNoEnrollment returns the error for an agent that is not enrolled.
func ErrNoEnrollment(agent string) *job.Error {
	return agents.ErrNoEnrollment(agent)
}

// ErrNoIdentity returns the error for an identity that does not exist.
func ErrNoIdentity(name string) *job.Error {
	return agents.ErrNoIdentity(name)
}

// ErrNoToken returns the error for a token ID that does not exist.
func ErrNoToken(id string) *job.Error {
	return agents.ErrNoToken(id)
}

// ErrNoTwin returns the error for an agent that has neither a desired nor a reported state.
func ErrNoTwin(agent string) *job.Error {
	return agents.ErrNoTwin(agent)
}

// ErrNoNamespace returns the error for a namespace that does not exist.
func ErrNoNamespace(name string) *job.Error {
	return entry.ErrNoNamespace(name)
}

// ErrNoLimit returns the error for a key that has no declared limit.
func ErrNoLimit(key string) *job.Error {
	return jobs.ErrNoLimit(key)
}

// ErrNoType returns the error for a job type that has no definition.
func ErrNoType(name string) *job.Error {
	return jobs.ErrNoType(name)
}

// ErrNoAlert returns the error for an alert that does not exist.
func ErrNoAlert(name string) *job.Error {
	return resources.ErrNoAlert(name)
}

// ErrNoWorkflow returns the error for a workflow that does not exist.
func ErrNoWorkflow(name string) *job.Error {
	return runs.ErrNoWorkflow(name)
}

// ErrNoWorkflowVersion returns the error for a version that a workflow does not have.
func ErrNoWorkflowVersion(w *model.Workflow, version int) *job.Error {
	return runs.ErrNoWorkflowVersion(w, version)
}

// ErrNoRun returns the error for a run that does not exist.
func ErrNoRun(id job.ID) *job.Error {
	return store.ErrNoRun(id)
}
