// Package tracing defines the spans that a node records for jobs, runs and calls.
//
// The sampler is consulted once, when work enters the cluster. The result is stored as the traceparent
// of the job or run, which names the parent of its span. No span is kept open in memory. Instead, a
// span is built from stored timestamps when it ends, and its ID is a hash of the trace ID and of what
// it describes. Any leader can therefore name a span as a parent before that span is recorded.
//
//   - tracer.go: sampling, span IDs, and the spans of calls and requests
//   - job.go: the spans of jobs and attempts
//   - run.go: the spans of runs and steps
//
// Package otlp connects this package to OpenTelemetry.
package tracing
