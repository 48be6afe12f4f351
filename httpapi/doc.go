// Package httpapi serves the REST API under /v1, its streams, health checks, metrics, the OpenAPI
// document and the dashboard.
//
// This package is only the router. Each area of the API has a package in internal, named after it
// (jobapi, queueapi, scheduleapi and so on), with a Handler that declares its dependencies and a
// table of routes. The handlers share four packages: rest is the HTTP toolkit, backend reads and
// changes the replicated state, submission decodes jobs, and auth identifies clients. Package
// openapi builds the document from the same route tables that the router serves.
//
// To add an endpoint, add a rest.Route to the area's table and a method to its Handler. The tests
// in featuretest exercise all areas through HTTP against a real state machine.
//
// Main files:
//
//   - api.go: Config and New
//   - handlers.go: creates the handler of each area
//   - router.go: authorizes and dispatches requests, and suggests routes for unknown paths
//   - namespace.go: resolves the namespace of a request
//   - anonymous.go: limits unauthenticated requests and excess connections
//   - dashboard.go: serves the dashboard and its session
package httpapi
