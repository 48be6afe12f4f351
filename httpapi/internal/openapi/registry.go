package openapi

import (
	"cmp"
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
	"github.com/orrery-io/orrery/internal/model"
)

// newSchemaRegistry returns a schema registry with type aliases. The aliases cover the types in
// package job and the types that the given resources declare.
func newSchemaRegistry(resources []rest.Resource) huma.Registry {
	template := submission.TemplateSchemaType()
	reg := huma.NewMapRegistry(schemaPrefix, func(t reflect.Type, hint string) string {
		switch t {
		case template:
			return reflect.TypeFor[api.ScheduleTemplate]().Name()
		case reflect.TypeFor[job.Pause](), reflect.TypeFor[*job.Pause]():
			return "Paused"
		}
		return huma.DefaultSchemaNamer(t, hint)
	})

	aliases := map[reflect.Type]reflect.Type{
		reflect.TypeFor[api.ScheduleTemplate](): template,

		reflect.TypeFor[model.Job]():      reflect.TypeFor[job.Job](),  // has the same JSON encoding
		reflect.TypeFor[job.Tick]():       reflect.TypeFor[api.Tick](), // adds only an optional field
		reflect.TypeFor[job.JSON]():       reflect.TypeFor[rest.AnyJSONSchema](),
		reflect.TypeFor[job.Time]():       reflect.TypeFor[rest.TimestampSchema](),
		reflect.TypeFor[job.Duration]():   reflect.TypeFor[rest.DurationSchema](),
		reflect.TypeFor[job.ActionKind](): reflect.TypeFor[actionKindSchema](),
		reflect.TypeFor[job.Labels]():     reflect.TypeFor[rest.LabelsSchema](),
		reflect.TypeFor[job.Resources]():  reflect.TypeFor[map[string]int](),

		reflect.TypeFor[time.Time]():           reflect.TypeFor[rest.TimestampSchema](),
		reflect.TypeFor[time.Duration]():       reflect.TypeFor[rest.DurationSchema](),
		reflect.TypeFor[api.JSONObject]():      reflect.TypeFor[rest.ObjectSchema](),
		reflect.TypeFor[api.RetentionPolicy](): reflect.TypeFor[rest.RetentionSchema](),

		// Without this alias, huma would document []job.State as []byte.
		reflect.TypeFor[[]job.State](): reflect.TypeFor[[]enumSchema[job.State, *job.State]](),
	}
	for from, to := range aliases {
		reg.RegisterTypeAlias(from, to)
	}

	registerEnum[job.AgentStatus](reg)
	registerEnum[job.BatchState](reg)
	registerEnum[job.BulkAction](reg)
	registerEnum[job.CatchUpPolicy](reg)
	registerEnum[job.ErrorAction](reg)
	registerEnum[job.OperationState](reg)
	registerEnum[job.Outcome](reg)
	registerEnum[job.OverlapPolicy](reg)
	registerEnum[job.RunState](reg)
	registerEnum[job.RunStepState](reg)
	registerEnum[job.SettingUnit](reg)
	registerEnum[job.State](reg)
	registerEnum[job.TickAction](reg)
	registerEnum[job.WhenFull](reg)

	for _, r := range resources {
		for from, to := range r.SchemaAliases {
			reg.RegisterTypeAlias(from, to)
		}
	}
	return reg
}

// registerEnum documents T as a string enum.
func registerEnum[T any, P rest.EnumPtrConstraint[T]](reg huma.Registry) {
	reg.RegisterTypeAlias(reflect.TypeFor[T](), reflect.TypeFor[enumSchema[T, P]]())
}

// enumSchema documents the enum type T.
type enumSchema[T any, P rest.EnumPtrConstraint[T]] struct{}

// Schema implements huma.SchemaProvider.
func (enumSchema[T, P]) Schema(huma.Registry) *huma.Schema {
	s := &huma.Schema{Type: huma.TypeString}
	for _, name := range rest.EnumNames[T, P]() {
		s.Enum = append(s.Enum, name)
	}
	return s
}

// actionKindSchema lists the kinds of action, so that a client's type checker can find a missing case.
type actionKindSchema struct{}

// Schema implements huma.SchemaProvider.
func (actionKindSchema) Schema(huma.Registry) *huma.Schema {
	s := &huma.Schema{Type: huma.TypeString}
	for _, kind := range job.ActionKinds() {
		s.Enum = append(s.Enum, string(kind))
	}
	return s
}

const schemaPrefix = "#/components/schemas/"

// describeFields gives each property the description that apigen took from its field's doc comment.
func describeFields(reg huma.Registry) {
	for name, s := range reg.Map() {
		describeStruct(s, reg.TypeFromRef(schemaPrefix+name))
	}

	// A template shares its Go fields with a job, but some of them mean something else.
	template := reg.Map()["Template"]
	for _, f := range api.SubmissionFields() {
		if p := template.Properties[f.Name]; p != nil {
			p.Description = f.TemplateDoc
		}
	}
}

// describeStruct sets the descriptions of the properties that t declares, or inherits from embedded structs.
func describeStruct(s *huma.Schema, t reflect.Type) {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	for f := range t.Fields() {
		if f.Anonymous {
			describeStruct(s, f.Type)
		}
	}
	for name, p := range s.Properties {
		p.Description = cmp.Or(fieldDocs[t.String()+"."+name], p.Description)
	}
}
