package openapi

import (
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submission"
)

// newSchemaRegistry returns a registry of schemas that knows the types of package job, those of
// resources included.
func newSchemaRegistry(resources []rest.Resource) huma.Registry {
	template := submission.TemplateStruct()
	reg := huma.NewMapRegistry("#/components/schemas/", func(t reflect.Type, hint string) string {
		switch t {
		case template:
			return reflect.TypeFor[api.ScheduleTemplate]().Name()
		case reflect.TypeFor[job.Pause](), reflect.TypeFor[*job.Pause]():
			return "Paused"
		}
		return huma.DefaultSchemaNamer(t, hint)
	})
	for from, to := range map[reflect.Type]reflect.Type{
		reflect.TypeFor[api.ScheduleTemplate](): template,

		reflect.TypeFor[job.JSON]():     reflect.TypeFor[rest.AnyJSON](),
		reflect.TypeFor[job.Time]():     reflect.TypeFor[rest.TimestampSchema](),
		reflect.TypeFor[job.Duration](): reflect.TypeFor[rest.DurationSchema](),
		reflect.TypeFor[job.Labels]():   reflect.TypeFor[rest.LabelsSchema](),

		reflect.TypeFor[time.Time]():           reflect.TypeFor[rest.TimestampSchema](),
		reflect.TypeFor[time.Duration]():       reflect.TypeFor[rest.DurationSchema](),
		reflect.TypeFor[api.JSONObject]():      reflect.TypeFor[rest.ObjectSchema](),
		reflect.TypeFor[api.RetentionPolicy](): reflect.TypeFor[rest.RetentionSchema](),
	} {
		reg.RegisterTypeAlias(from, to)
	}
	for _, r := range resources {
		for from, to := range r.SchemaAliases {
			reg.RegisterTypeAlias(from, to)
		}
	}
	return reg
}
