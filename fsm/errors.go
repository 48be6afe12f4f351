package fsm

import (
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/fsm/internal/apply/runs"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/internal/wording"
)

// ErrNoEnrollment returns the error for an agent that is not enrolled.
func ErrNoEnrollment(agent string) *job.Error {
	return wording.Error(fact.EnrollmentNotFound.Reject(agent))
}

// ErrNoIdentity returns the error for an identity that does not exist.
func ErrNoIdentity(name string) *job.Error {
	return wording.Error(fact.IdentityNotFound.Reject(name))
}

// ErrNoToken returns the error for a token ID that does not exist.
func ErrNoToken(id string) *job.Error {
	return wording.Error(fact.TokenNotFound.Reject(id))
}

// ErrNoTwin returns the error for an agent that has neither a desired nor a reported state.
func ErrNoTwin(agent string) *job.Error {
	return wording.Error(fact.TwinNotFound.Reject(agent))
}

// ErrNoNamespace returns the error for a namespace that does not exist.
func ErrNoNamespace(name string) *job.Error {
	return wording.Error(fact.NamespaceNotFound.Reject(name))
}

// ErrNoLimit returns the error for a key that has no declared limit.
func ErrNoLimit(key string) *job.Error {
	return wording.Error(fact.LimitNotFound.Reject(key))
}

// ErrNoType returns the error for a job type that has no definition.
func ErrNoType(name string) *job.Error {
	return wording.Error(fact.TypeNotFound.Reject(name))
}

// ErrNoAlert returns the error for an alert that does not exist.
func ErrNoAlert(name string) *job.Error {
	return wording.Error(fact.AlertNotFound.Reject(name))
}

// ErrNoWorkflow returns the error for a workflow that does not exist.
func ErrNoWorkflow(name string) *job.Error {
	return wording.Error(fact.WorkflowNotFound.Reject(name))
}

// ErrNoWorkflowVersion returns the error for a version that a workflow does not have.
func ErrNoWorkflowVersion(w *model.Workflow, version int) *job.Error {
	return wording.Error(runs.ErrNoWorkflowVersion(w, version))
}

// ErrNoRun returns the error for a run that does not exist.
func ErrNoRun(id job.ID) *job.Error {
	return wording.Error(fact.RunNotFound.Reject(id))
}

// wordResults turns rejections into text for users. Apply records a rejection as a fact, which is a code
// with arguments (see package fact), and package wording supplies its sentence and hint.
func wordResults(results []command.Result) []command.Result {
	for i := range results {
		results[i].Err = wording.Error(results[i].Err)
	}
	return results
}

// wordError is like wordResults for one error. It returns an error that is not a rejection unchanged.
func wordError(err error) error {
	if rejection, ok := errors.AsType[*job.Error](err); ok && fact.In(rejection.Message) {
		return wording.Error(rejection)
	}
	return err
}
