package scheduleapi

import (
	"context"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/internal/lang/selector"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves /v1/schedules.
type Handler struct {
	*backend.Backend
	Admitter      *admission.Admitter
	Definitions   *runs.DefinitionCache
	SubmitHandler *submitapi.Handler
	RunHandler    *runapi.Handler
	// CheckHealth may be nil.
	CheckHealth func(context.Context) api.HealthReport

	selectors selector.Cache
}

// Resource returns the routes and documentation for schedules.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:    "schedules",
		Doc:    "Create jobs and runs by cron expression, at an interval or at a fixed time.",
		Routes: h.scheduleRoutes(),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[api.Expressions](): reflect.TypeFor[expressionsSchema](),
			reflect.TypeFor[jobOrRun]():        reflect.TypeFor[jobOrRunSchema](),
		},
	}
}

func (h *Handler) scheduleRoutes() []rest.Route {
	return slices.Concat(h.scheduleReadRoutes(), h.scheduleWriteRoutes(), h.scheduleActionRoutes(),
		h.maintenanceRoutes(), h.timelineRoutes())
}

// expressionsSchema describes the expressions field in the OpenAPI document. The field accepts a
// single expression or a list of expressions.
type expressionsSchema struct{}

// Schema implements huma.SchemaProvider.
func (expressionsSchema) Schema(huma.Registry) *huma.Schema {
	expression := &huma.Schema{
		Type:      huma.TypeString,
		MaxLength: new(job.MaxExpressionBytes),
		Examples:  []any{"0 3 * * *"},
	}
	return &huma.Schema{OneOf: []*huma.Schema{expression, {
		Type:     huma.TypeArray,
		Items:    expression,
		MinItems: new(1),
		MaxItems: new(job.MaxExpressions),
	}}}
}
