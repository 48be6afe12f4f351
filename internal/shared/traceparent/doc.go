// Package traceparent parses and formats the traceparent header of W3C Trace Context. It lets the Go
// SDK and the scheduler handle trace contexts without importing OpenTelemetry.
package traceparent
