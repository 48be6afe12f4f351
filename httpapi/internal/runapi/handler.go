package runapi

import (
	"slices"

	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
	"github.com/orrery-io/orrery/httpapi/internal/submitapi"
	"github.com/orrery-io/orrery/internal/auth/secret"
	"github.com/orrery-io/orrery/scheduler/runs"
)

// Handler serves the routes that start, read and control workflow runs.
type Handler struct {
	*backend.Backend
	Definitions   *runs.DefinitionCache
	SubmitHandler *submitapi.Handler
	// SecretKeys decrypts the secrets of webhooks. It may be nil.
	SecretKeys *secret.Keyring
	// DiskLow reports whether disk space is low. It may be nil.
	DiskLow func() bool
}

// Resource returns the routes and documentation for workflow runs.
func (h *Handler) Resource() rest.Resource {
	return rest.Resource{
		Tag:    "runs",
		Doc:    "Start, inspect and control runs. A run is one execution of a workflow.",
		Routes: slices.Concat(h.runReadRoutes(), h.timelineRoutes(), h.runWriteRoutes(), h.runControlRoutes()),
	}
}
