package submission

import (
	"bytes"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/internal/model"
)

// typeDefaultFields lists the submission fields for which a job type can set a default.
// TypeDefaultFieldNames lists their JSON names.
var typeDefaultFields, TypeDefaultFieldNames = func() (fields []*submissionField, names []string) {
	for i := range submissionFields {
		if f := &submissionFields[i]; f.typeDefaultBit != 0 {
			fields = append(fields, f)
			names = append(names, f.Name)
		}
	}
	return fields, names
}()

// DecodeTypeDefaults decodes the defaults of a job type. Each default is decoded in the same way as
// the corresponding field of a submission.
func DecodeTypeDefaults(d *rest.Decoder, p rest.FieldPath, raw []byte) *job.Defaults {
	var s Submission
	var named model.FieldSet
	parent := p.String()
	d.ForEachFieldIndex(p, raw, TypeDefaultFieldNames, func(n int, value []byte) {
		field := typeDefaultFields[n]
		named |= field.typeDefaultBit
		field.decode(d, rest.FieldAt(parent, field.Name), value, field.destinationIn(&s))
	})

	defaults := model.DefaultsOf(&s.Spec, named)
	if defaults != nil {
		defaults.FairnessKeyFrom = s.fairnessKeyFrom
	}
	return defaults
}

// DefaultFieldNames returns the JSON names of those of the fields for which a job type can set a default.
func DefaultFieldNames(fields model.FieldSet) (names []string) {
	for _, f := range typeDefaultFields {
		if f.typeDefaultBit&fields != 0 {
			names = append(names, f.Name)
		}
	}
	return names
}

// PatchRemovingInheritedFields returns a JSON merge patch that removes the given fields from a
// schedule's template, such as {"template":{"queue":null}}.
//
// An encoded schedule includes the values that it inherited from its job type. Apply the patch
// before you decode such a schedule. Otherwise the decoder treats those values as explicitly set,
// and they stop following the job type's defaults.
func PatchRemovingInheritedFields(fields model.FieldSet) []byte {
	if fields == 0 {
		return []byte("{}")
	}

	patch := []byte(`{"template":{`)
	for _, name := range DefaultFieldNames(fields) {
		patch = append(patch, `"`+name+`":null,`...)
	}
	return append(bytes.TrimSuffix(patch, []byte(",")), "}}"...)
}
