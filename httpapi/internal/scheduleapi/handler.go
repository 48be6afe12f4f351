package scheduleapi

import (
	"net/http"
	"reflect"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/fsm"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/runapi"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/scheduler/admission"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves /v1/schedules.
type Handler struct {
	Backend       *backend.Backend
	Machine       *fsm.Machine
	Admitter      *admission.Admitter
	Definitions   *runs.DefinitionCache
	SubmitHandler *submitapi.Handler
	RunHandler    *runapi.Handler
}

// Resource returns the routes and documentation for schedules.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag: "schedules", Doc: "Create jobs and runs by cron expression, at an interval or at a fixed time.",
		Routes: h.scheduleRoutes(),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[api.Expressions](): reflect.TypeFor[expressionsSchema](),
		},
	}
}

func (h *Handler) scheduleRoutes() []rest.Route {
	return slices.Concat(h.scheduleReadRoutes(), h.scheduleWriteRoutes(), h.scheduleActionRoutes())
}

// scheduleIfMatchParam documents the If-Match header, which makes a change conditional on the
// schedule's revision.
func scheduleIfMatchParam() rest.Param {
	return rest.Param{Name: "If-Match", In: "header", Kind: "string", Doc: "Apply the change only if the schedule has this revision, taken from the ETag of an earlier response. " +
		"Use * to match any revision. A mismatch returns 412 with the current revision in the ETag header.", Example: `"1234"`}
}

func scheduleResponseSpecs(doc string) []rest.ResponseSpec {
	return []rest.ResponseSpec{{Status: http.StatusOK, Doc: doc, JSONBodyType: reflect.TypeFor[api.Schedule]()}}
}

// expressionsSchema describes the expressions field in the OpenAPI document. The field accepts a
// single expression or a list of expressions.
type expressionsSchema struct{}

// Schema implements huma.SchemaProvider.
func (expressionsSchema) Schema(huma.Registry) *huma.Schema {
	one := &huma.Schema{Type: huma.TypeString, MaxLength: new(job.MaxExpressionBytes), Examples: []any{"0 3 * * *"}}
	return &huma.Schema{OneOf: []*huma.Schema{one, {Type: huma.TypeArray, Items: one, MinItems: new(1), MaxItems: new(job.MaxExpressions)}}}
}

func pathScheduleName(r *http.Request) (string, error) {
	return rest.ParsePathName(r, "name", "a schedule")
}
