// Package alertapi serves /v1/alerts. Package scheduler/alerts evaluates the alerts.
//
//   - alerts.go: the routes, and what each client may see
//   - decode.go: decoding and validating a definition
package alertapi
