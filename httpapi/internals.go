package httpapi

import (
	"net/http"

	"github.com/orrery-io/orrery/httpapi/internal/backend"
	"github.com/orrery-io/orrery/httpapi/internal/rest"
)

// Internals holds the parts of an API that package featuretest uses to walk the routes, add faulty
// handlers and check for leaks.
type Internals struct {
	REST            *rest.Server
	Backend         *backend.Backend
	Mux             *http.ServeMux
	Routes          []rest.Route
	OpenAPIDocument func() ([]byte, error)
	// RegisterRoutes adds routes, and Handle adds a handler without authorization.
	RegisterRoutes func([]rest.Route)
	Handle         func(pattern string, serve func(*rest.Exchange) error)
}

// Internals is for tests only.
func (a *API) Internals() Internals {
	return Internals{
		REST:            a.restServer,
		Backend:         a.backend,
		Mux:             &a.mux.mux,
		Routes:          a.routes,
		OpenAPIDocument: a.openAPIDocument,
		RegisterRoutes:  a.registerRoutes,
		Handle:          a.handle,
	}
}
