package access

import (
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/internal/fact"
	"github.com/orrery-io/orrery/internal/shared/textutil"
	"github.com/orrery-io/orrery/internal/wording"
)

// WithCodedErrors returns a copy of p whose errors hold facts instead of sentences. The state machine
// uses it, because it stores the errors.
func (p Principal) WithCodedErrors() Principal {
	p.codedErrors = true
	return p
}

// formatError turns the facts in err into sentences, unless p comes from WithCodedErrors.
func (p Principal) formatError(err *job.Error) *job.Error {
	if p.codedErrors {
		return err
	}
	return wording.Error(err)
}

func (p Principal) denial(required Permission, t Target) *job.Error {
	return fact.Denied.Reject(p.Name, required, t.fact())
}

// String describes the target for an error message.
func (t Target) String() string { return wording.Text(t.fact()) }

func (t Target) fact() string {
	if t.Namespace == AllNamespaces {
		return fact.AllNamespaces.Text()
	}
	return fact.Target.Text(textutil.Excerpt(t.Workflow), textutil.Excerpt(t.Type), textutil.Excerpt(t.Queue), t.Namespace)
}

// errAgentIDTaken returns the error for an agent ID that belongs to another identity.
func errAgentIDTaken(id string) *job.Error {
	return wording.Error(fact.AgentIDTaken.Reject(id))
}
