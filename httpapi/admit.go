package httpapi

import (
	"fmt"
	"time"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm/command"
	"github.com/orrery-io/orrery/internal/wire"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// rejectionError converts a rejection of the job at p in the request body to an API error.
func rejectionError(p fieldPath, r *admission.Rejection) error {
	if r == nil {
		return nil
	}
	return errInvalidFields(r.Code, prefixPointers(p, r.Fields))
}

// admitSubmission admits the submission at p. It may return a command together with an error; see
// admission.Admitter.Job and API.knew.
func (a *API) admitSubmission(w *response, s *submission, p fieldPath, now job.Time) (*command.Submit, error) {
	t := s.template()
	c, rejection := a.admitter.WithBudget(w.workBudget).Job(w.namespace, &t, now)
	if c != nil && s.spec.IdempotencyKey != "" {
		c.BodyHash = s.hash()
	}
	return c, rejectionError(p, rejection)
}

// typePoliciesSchemaVersion is the schema of the state with which every node knows types.
const typePoliciesSchemaVersion = 6

// admitTemplate admits the template at p and stores its computed keys in it.
func (a *API) admitTemplate(w *response, t *job.Template, p fieldPath) error {
	if a.machine.SchemaVersion() < typePoliciesSchemaVersion {
		t.Omitted = 0
	}
	return rejectionError(p, a.admitter.Template(w.namespace, t, job.TimeOf(time.Now())))
}

// admitEdit admits a change to the stored job j.
func admitEdit(edit *admission.Edit, j *job.Job) error {
	r := edit.Admit(j)
	if r == nil {
		return nil
	}
	f := errInvalidFields(r.Code, r.Fields)
	f.cause.Message += fmt.Sprintf(" (job %d, type %s)", j.ID, j.Type)
	return f
}

// admitCall admits the payload of a call. Calls run the same handlers as jobs.
func (a *API) admitCall(namespace string, c *wire.Call) error {
	return rejectionError(fieldPath{}, a.admitter.Payload(namespace, c.Type, c.Payload, c.PayloadBytes))
}

// typeDefaults are those of a type of jobs, nil when there are none.
func (a *API) typeDefaults(namespace, typ string) *job.Defaults {
	if row := a.machine.Type(job.KeyOf(namespace, typ)); row != nil {
		return row.Defaults
	}
	return nil
}
