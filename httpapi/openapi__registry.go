package httpapi

import (
	"reflect"
	"time"

	"github.com/danielgtaylor/huma/v2"
	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// newSchemaRegistry returns a registry of schemas that knows the types of package job, those of
// resources included.
func newSchemaRegistry(resources []resource) huma.Registry {
	template := templateStruct()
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

		reflect.TypeFor[job.JSON]():     reflect.TypeFor[anyJSON](),
		reflect.TypeFor[job.Time]():     reflect.TypeFor[timestampSchema](),
		reflect.TypeFor[job.Duration](): reflect.TypeFor[durationSchema](),
		reflect.TypeFor[job.Labels]():   reflect.TypeFor[labelsSchema](),

		reflect.TypeFor[time.Time]():           reflect.TypeFor[timestampSchema](),
		reflect.TypeFor[time.Duration]():       reflect.TypeFor[durationSchema](),
		reflect.TypeFor[api.JSONObject]():      reflect.TypeFor[objectSchema](),
		reflect.TypeFor[api.RetentionPolicy](): reflect.TypeFor[retentionSchema](),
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
