package client

import (
	"context"

	"github.com/orrery-io/orrery/api"
	"github.com/orrery-io/orrery/api/job"
)

// Tracer connects a [Client] to a tracing library. Package otelorrery implements it for OpenTelemetry.
// Its methods are called concurrently.
type Tracer interface {
	// Traceparent returns the W3C trace context of ctx, or "" if there is none. The client sends it with
	// every request.
	Traceparent(ctx context.Context) string
	// StartSubmit is called before a single job is submitted. The job belongs to the trace of the
	// returned context, and the returned function receives the submission's result.
	StartSubmit(ctx context.Context, jobType string) (context.Context, func(*job.Job, error))
}

func (c *Client) traceparent(ctx context.Context) string {
	if c.tracer == nil {
		return ""
	}
	return c.tracer.Traceparent(ctx)
}

// traceSubmit starts the span of a submission and sets s.Traceparent, unless the caller has set it.
func (c *Client) traceSubmit(ctx context.Context, s *api.Submission) (context.Context, func(*job.Job, error)) {
	if c.tracer == nil || s.Traceparent != "" {
		return ctx, func(*job.Job, error) {}
	}
	ctx, endSpan := c.tracer.StartSubmit(ctx, s.Type)
	s.Traceparent = c.tracer.Traceparent(ctx)
	return ctx, endSpan
}
