// Package nodeapi serves the routes about the node itself, in node.go: /healthz, /readyz, /metrics,
// /openapi.json and /docs.
package nodeapi
