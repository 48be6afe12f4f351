package httpapi

import (
	"bytes"

	"github.com/orrery-io/orrery/api/job"
)

// typeDefaultFields are the fields of a submission for which a type may have a default.
var typeDefaultFields, typeDefaultNames = func() (fields []*submissionField, names []string) {
	for i := range submissionFields {
		if f := &submissionFields[i]; f.typeDefault != 0 {
			fields, names = append(fields, f), append(names, f.Name)
		}
	}
	return fields, names
}()

// decodeTypeDefaults reads them with the decoders of submissions.
func decodeTypeDefaults(d *decoder, p fieldPath, raw []byte) *job.Defaults {
	var s submission
	var named job.FieldSet
	parent := p.String()
	d.object(p, raw, typeDefaultNames, func(n int, value []byte) {
		f := typeDefaultFields[n]
		named |= f.typeDefault
		f.decode(d, fieldAt(parent, f.Name), value, f.target(&s))
	})
	out := job.DefaultsOf(&s.spec, named)
	if out != nil {
		out.FairnessKeyFrom = s.fairnessKeyFrom
	}
	return out
}

// clearInheritedPatch is a patch that takes away what a template leaves to its type.
func clearInheritedPatch(fields job.FieldSet) []byte {
	if fields == 0 {
		return []byte("{}")
	}
	patch := []byte(`{"template":{`)
	for _, f := range typeDefaultFields {
		if f.typeDefault&fields != 0 {
			patch = append(patch, `"`+f.Name+`":null,`...)
		}
	}
	return append(bytes.TrimSuffix(patch, []byte(",")), "}}"...)
}
