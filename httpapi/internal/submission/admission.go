package submission

import (
	"fmt"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// RejectionError converts an admission rejection to an API error. The argument p is the location of
// the rejected job in the request body.
func RejectionError(p rest.FieldPath, r *admission.Rejection) error {
	if r == nil {
		return nil
	}
	if r.Denied != nil {
		return r.Denied
	}
	return rest.InvalidFields(r.Code, rest.PrefixFieldErrorPointers(p, r.Fields))
}

// AdmitEdit validates an edit of the stored job j and converts a rejection to an API error.
func AdmitEdit(edit *admission.EditAdmitter, j *model.Job) error {
	r := edit.Admit(j)
	if r == nil {
		return nil
	}
	e := rest.InvalidFields(r.Code, r.Fields)
	e.Cause.Message += fmt.Sprintf(" (job %d, type %s)", j.ID, j.Type)
	return e
}
