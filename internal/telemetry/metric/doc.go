// Package metric creates and registers a Prometheus metric in one call. With a nil Registerer, the
// metric works but is not exported. The constructors are in metric.go.
package metric
