package store

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/auth/access"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/model"
)

// Spec.FromTask is empty below gate.Declarations, so the errors of older cluster versions stay the same.

// nameDeclared adds to a rejection that the task has declared the option that caused it, if it has.
func nameDeclared(err *job.Error, s *model.Spec, option model.OptionSet) *job.Error {
	if s.FromTask&option == 0 {
		return err
	}
	return fact.OptionDeclared.Wrap(err, s.Type, option.Names()[0])
}

// DenialOf returns the error of a job that its creator may not submit.
func DenialOf(j *model.Job, creator access.Principal, denied *job.Error) *job.Failure {
	denied = nameDeclared(denied, j.Spec, creator.DeniedOption(j.Namespace, j.Spec))
	return &job.Failure{Kind: denied.Code, Message: denied.Message}
}

// CheckChildLimits rejects a child whose concurrency limits could cancel its parent, or be cancelled by it.
func CheckChildLimits(parent *model.Job, child *model.Spec) *job.Error {
	key := parent.DisplacingKey(child)
	if key == "" {
		return nil
	}

	source := child
	if child.FromTask&model.OptionConcurrency == 0 {
		source = parent.Spec
	}
	return nameDeclared(fact.ChildSharesKey.Reject(key), source, model.OptionConcurrency)
}
