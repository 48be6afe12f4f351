package httpapi

import (
	"fmt"
	"reflect"
	"strings"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// The types below stand in the OpenAPI document for types of package job that
// encode themselves, which huma cannot see from the outside.

// anyJSON is any JSON value.
type anyJSON struct{}

// Schema implements huma.SchemaProvider.
func (anyJSON) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Description: "Any JSON value."}
}

// timestampSchema is a time.
type timestampSchema struct{}

// Schema implements huma.SchemaProvider.
func (timestampSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Format: "date-time", Examples: []any{"2027-01-31T08:00:00.000Z"}}
}

// durationSchema is a length of time.
type durationSchema struct{}

// Schema implements huma.SchemaProvider.
func (durationSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{
		Type: huma.TypeString, Examples: []any{"1h30m"}, Description: "A duration such as 250ms, 30s, 1h30m or 7d.",
		Pattern: `^([0-9]+d)?([0-9.]+(ms|s|m|h|us|µs|ns))*$`,
	}
}

// labelsSchema is an object whose values are strings.
type labelsSchema struct{}

// Schema implements huma.SchemaProvider.
func (labelsSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeObject, AdditionalProperties: &huma.Schema{Type: huma.TypeString}}
}

// enumNames are the words for the values from one to another, both included.
func enumNames[T interface {
	~uint8
	fmt.Stringer
}](from, to T) []string {
	var words []string
	for v := from; v <= to; v++ {
		words = append(words, v.String())
	}
	return words
}

// jobFilterSchema is a filter in a body.
type jobFilterSchema struct{}

// Schema implements huma.SchemaProvider.
func (jobFilterSchema) Schema(huma.Registry) *huma.Schema {
	props := map[string]*huma.Schema{"metadata": labelsSchema{}.Schema(nil)}
	for _, p := range jobFilterParams() {
		if strings.HasSuffix(p.name, "*") {
			continue
		}
		s := &huma.Schema{Description: p.doc, Type: huma.TypeString}
		if p.kind == "list" {
			s = &huma.Schema{Description: p.doc, OneOf: []*huma.Schema{
				{Type: huma.TypeString}, {Type: huma.TypeArray, Items: &huma.Schema{Type: huma.TypeString}},
			}}
		}
		props[p.name] = s
	}
	return &huma.Schema{
		Description: "The parameters of GET /v1/jobs: as an object, or as text in the form of a query (type=a&queue=b).",
		OneOf: []*huma.Schema{
			{Type: huma.TypeObject, Properties: props, AdditionalProperties: false},
			{Type: huma.TypeString},
		},
	}
}

// Schema implements huma.SchemaProvider.
func (backupFileSchema) Schema(huma.Registry) *huma.Schema {
	return &huma.Schema{Type: huma.TypeString, Format: "binary", Description: "The file that a backup gave."}
}

func enumSchema(names []string) *huma.Schema {
	s := &huma.Schema{Type: huma.TypeString}
	for _, n := range names {
		s.Enum = append(s.Enum, n)
	}
	return s
}

// newSchemaRegistry returns a registry of schemas that knows the types of package job, those of
// resources included.
func newSchemaRegistry(resources []resource) huma.Registry {
	template := templateStruct()
	reg := huma.NewMapRegistry("#/components/schemas/", func(t reflect.Type, hint string) string {
		switch t {
		case template:
			return typeOf[api.ScheduleTemplate]().Name()
		case typeOf[job.Pause](), typeOf[*job.Pause]():
			return "Paused"
		}
		return huma.DefaultSchemaNamer(t, hint)
	})
	for from, to := range map[reflect.Type]reflect.Type{
		typeOf[api.ScheduleTemplate](): template,

		typeOf[job.JSON]():     typeOf[anyJSON](),
		typeOf[job.Time]():     typeOf[timestampSchema](),
		typeOf[job.Duration](): typeOf[durationSchema](),
		typeOf[job.Labels]():   typeOf[labelsSchema](),

		typeOf[time.Time]():           typeOf[timestampSchema](),
		typeOf[time.Duration]():       typeOf[durationSchema](),
		typeOf[[]job.State]():         typeOf[[]jobStateSchema](), // huma would take it for bytes
		typeOf[api.Expressions]():     typeOf[expressionsSchema](),
		typeOf[api.JobFilter]():       typeOf[jobFilterSchema](),
		typeOf[api.JSONObject]():      typeOf[objectSchema](),
		typeOf[api.PayloadSchema]():   typeOf[jsonSchemaSchema](),
		typeOf[api.RetentionPolicy](): typeOf[retentionSchema](),
	} {
		reg.RegisterTypeAlias(from, to)
	}
	for _, r := range resources {
		for from, to := range r.schemaAliases {
			reg.RegisterTypeAlias(from, to)
		}
	}
	return reg
}
