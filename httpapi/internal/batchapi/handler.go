package batchapi

import (
	"reflect"
	"slices"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/jobapi"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
)

// Handler serves /v1/batches.
type Handler struct {
	*backend.Backend
	JobHandler    *jobapi.Handler
	SubmitHandler *submitapi.Handler
}

// Resource returns the routes and documentation for batches.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:    "batches",
		Doc:    "Track the progress of a group of jobs, and run callback jobs when the group finishes.",
		Routes: slices.Concat(h.batchReadRoutes(), h.batchWriteRoutes()),
		SchemaAliases: map[reflect.Type]reflect.Type{
			reflect.TypeFor[job.StateCounts](): reflect.TypeFor[rest.StateCountsSchema](),
		},
	}
}
