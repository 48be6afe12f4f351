package submission

import (
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// DecodeTemplate decodes the job template of a schedule, batch callback or workflow step.
func DecodeTemplate(p rest.FieldPath, raw []byte) (model.Template, error) {
	s, err := Decode(p, raw)
	if err != nil {
		return model.Template{}, err
	}
	return s.Template(), nil
}

// DecodeUnvalidated decodes a job template that does not come from a request body.
func DecodeUnvalidated(raw []byte) (*model.Template, []job.FieldError) {
	if err := rest.CheckJSON("the job", raw); err != nil {
		return nil, fieldErrorsOf(err)
	}
	template, err := DecodeTemplate(rest.FieldPath{}, raw)
	if err != nil {
		return nil, fieldErrorsOf(err)
	}
	return &template, nil
}

// DecodeStepTemplate decodes and validates the job template of a workflow step.
func DecodeStepTemplate(raw []byte) (*model.Template, []job.FieldError) {
	template, fieldErrs := DecodeUnvalidated(raw)
	if len(fieldErrs) > 0 {
		return nil, fieldErrs
	}

	model.NormalizeSpec(&template.Spec)
	if fieldErrs := model.ValidateStepSpec(&template.Spec); len(fieldErrs) > 0 {
		return nil, fieldErrs
	}
	return template, nil
}

// fieldErrorsOf returns the field errors in err. If there are none, it returns one error with the
// text of err.
func fieldErrorsOf(err error) []job.FieldError {
	if e, ok := errors.AsType[*rest.HTTPError](err); ok && len(e.FieldErrors) > 0 {
		return e.FieldErrors
	}
	return []job.FieldError{{Detail: err.Error()}}
}
