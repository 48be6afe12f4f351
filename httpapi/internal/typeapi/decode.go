package typeapi

import (
	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/lang/schema"
	"github.com/orrery-io/orrery/internal/model"
)

// payloadSchemaOpenAPIType documents a field whose value is a JSON Schema.
type payloadSchemaOpenAPIType struct{}

// Schema implements huma.SchemaProvider.
func (payloadSchemaOpenAPIType) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{OneOf: []*huma.Schema{{Type: huma.TypeObject, AdditionalProperties: true}, {Type: huma.TypeBoolean}}}
}

// jobTypeFields returns the rest.Fields that decode the writable fields of a job type into s.
func jobTypeFields(s *job.TypeSpec) rest.Fields {
	return rest.Fields{
		rest.StringField("description", &s.Description),
		rest.RawJSONField("schema", &s.Schema),
		rest.ValueField("defaults", &s.Defaults, submission.DecodeTypeDefaults),
		rest.ValueField("error_rules", &s.ErrorRules, decodeErrorPolicies),
		rest.BoolField("circuit_breaker", &s.CircuitBreaker),
		rest.ValueField("retention", &s.Retention, rest.DecodeRetention),
	}
}

// WritableJobTypeFields returns the names of the fields that a client may set in a job type.
func WritableJobTypeFields() []string { return jobTypeFields(new(job.TypeSpec)).Names() }

// decodeTypeSpec decodes and validates a job type definition. The caller must have checked raw with
// rest.CheckJSON. The result shares no memory with raw.
func decodeTypeSpec(raw []byte) (*job.TypeSpec, error) {
	var d rest.Decoder
	spec := new(job.TypeSpec)
	d.Object(rest.FieldPath{}, raw, jobTypeFields(spec))
	if len(d.FieldErrors) == 0 {
		d.AddInvalid(rest.FieldPath{}, model.ValidateTypeSpec(spec))
	}

	if len(d.FieldErrors) == 0 && len(spec.Schema) > 0 {
		compiled, fieldErrs := schema.New(spec.Schema)
		if compiled != nil {
			fieldErrs = compiled.CheckNew()
		}
		for _, f := range fieldErrs {
			d.AddError("invalid_schema", job.FieldError{Pointer: "/schema" + f.Pointer, Detail: f.Detail})
		}
	}
	return spec, d.Err()
}

func decodeErrorPolicies(d *rest.Decoder, p rest.FieldPath, raw []byte) (policies []job.ErrorPolicy) {
	d.ForEachElement(p, raw, "rules", job.MaxErrorPolicies, func(p rest.FieldPath, raw []byte) {
		var policy job.ErrorPolicy
		d.Object(p, raw, rest.Fields{
			rest.StringField("match", &policy.Match),
			rest.TextField("action", &policy.Action),
			rest.DurationField("delay", &policy.Delay),
		})
		policies = append(policies, policy)
	})
	return policies
}
