// Package applyapi applies and exports resource files.
//
// It has no validation rules for individual resources. It turns each document into ordinary API
// requests and sends them, as the caller, to a sandbox: a second set of handlers over an in-memory
// copy of the resources. Comparing a resource before and after gives its diff. If every request
// succeeds, the requests that changed something are repeated against the cluster.
//
// Main files:
//
//   - handler.go: the routes
//   - kinds.go: the kinds of resources, their order and their requests
//   - limiter.go, size.go: limit the time and memory of a request
//   - section.go, parse.go: read documents and find the line of an error
//   - stored.go, export.go: convert stored resources back to documents
//   - plan.go: the dry run and the real run
//   - viewer.go: what a viewer's dry run may reveal
//   - prune.go: the safety checks for deletions
//   - crontabs.go: keeps an imported schedule from replacing another
//   - duplicates.go: the warning about a renamed schedule
//   - schema.go: derives the JSON Schema from the OpenAPI document
package applyapi
