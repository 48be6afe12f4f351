// Package otlp exports the spans of nodes and of `orrery agent start` with the OpenTelemetry SDK.
//
//   - pipeline.go: the buffer in front of an exporter, and shutdown
//   - environment.go: choosing an exporter from the OTEL_* variables
//   - backend.go: sampling and converting the spans of package tracing
package otlp
