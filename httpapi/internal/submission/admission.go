package submission

import (
	"fmt"

	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/internal/model"
	"github.com/orrery-io/orrery/scheduler/admission"
)

// RejectionError converts an admission rejection to an API error. The argument p is the location of
// the rejected job in the request body.
func RejectionError(p rest.FieldPath, rejection *admission.Rejection) error {
	if rejection == nil {
		return nil
	}
	if rejection.Denied != nil {
		return rejection.Denied
	}
	return rest.InvalidFields(rejection.Code, rest.PrefixFieldErrorPointers(p, rejection.Fields))
}

// AdmitEdit validates an edit of the stored job j and converts a rejection to an API error.
func AdmitEdit(edit *admission.EditAdmitter, j *model.Job) error {
	rejection := edit.Admit(j)
	if rejection == nil {
		return nil
	}
	err := rest.InvalidFields(rejection.Code, rejection.Fields)
	err.Cause.Message += fmt.Sprintf(" (job %d, type %s)", j.ID, j.Type)
	return err
}

// CheckNewSelector validates the selector that a client has sent in the "requires" field at path p. Admission
// cannot apply this rule, because it also admits the jobs of stored definitions.
func CheckNewSelector(p rest.FieldPath, requires string) error {
	if err := selector.CheckNew(requires); err != nil {
		return rest.InvalidField("invalid_value", p.String()+"/requires", err.Error())
	}
	return nil
}
