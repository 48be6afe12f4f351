// Package typeapi serves job types: payload schemas, defaults and error policies.
//
// Main files:
//
//   - job_types.go: the routes
//   - tasks.go: adds the tasks that have no definition
//   - decode.go: decodes a type definition
package typeapi
