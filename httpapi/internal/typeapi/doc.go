// Package typeapi serves job types: payload schemas, defaults and error policies.
//
// Main files:
//
//   - job_types.go: the routes
//   - decode.go: decodes a type definition
package typeapi
