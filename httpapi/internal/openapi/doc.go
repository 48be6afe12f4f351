// Package openapi builds the OpenAPI 3.1 document from the route tables. The huma library derives
// the schemas from the Go types in package api.
//
// Main files:
//
//   - openapi.go: operations, parameters and error responses
//   - registry.go: schemas of types with a custom JSON encoding
package openapi
