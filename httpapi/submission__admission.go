package httpapi

import (
	"fmt"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// rejectionError converts a rejection of the job at p in the request body to an API error.
func rejectionError(p fieldPath, r *admission.Rejection) error {
	if r == nil {
		return nil
	}
	return errInvalidFields(r.Code, prefixPointers(p, r.Fields))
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
