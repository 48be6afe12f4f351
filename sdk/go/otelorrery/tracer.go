package otelorrery

import (
	"cmp"
	"context"
	"errors"

	"github.com/orrery-io/orrery/api/job"
	"github.com/orrery-io/orrery/sdk/go/agent"
	"github.com/orrery-io/orrery/sdk/go/client"
	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/propagation"
	"go.opentelemetry.io/otel/trace"
)

// Tracer records the spans of submissions and handlers. It implements [client.Tracer], and is safe for
// concurrent use.
type Tracer struct{ tracer trace.Tracer }

// New returns a Tracer that uses the given provider, or the global provider if it is nil.
func New(provider trace.TracerProvider) *Tracer {
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	return &Tracer{provider.Tracer("github.com/orrery-io/orrery/sdk/go/otelorrery")}
}

// Traceparent returns the W3C trace context of the span in ctx, or "" if there is none. Use it to set
// the Traceparent of a submission that does not go through a client, such as one in an outbox.
func (*Tracer) Traceparent(ctx context.Context) string {
	carrier := propagation.MapCarrier{}
	propagation.TraceContext{}.Inject(ctx, carrier)
	return carrier["traceparent"]
}

// StartSubmit starts the producer span "send TYPE". The client calls it.
func (t *Tracer) StartSubmit(ctx context.Context, jobType string) (context.Context, func(*job.Job, error)) {
	ctx, span := t.start(ctx, "send", jobType, trace.SpanKindProducer)
	return ctx, func(j *job.Job, err error) {
		defer span.End()
		if e, ok := errors.AsType[*client.Error](err); ok {
			setError(span, e.Code)
		} else if err != nil {
			setError(span, "error")
		} else if j != nil {
			setJob(span, j.ID, j.Queue)
		}
	}
}

// Middleware runs each handler in the consumer span "process TYPE". Pass it to [agent.Agent.Use] before
// other middleware. The handler's context holds the span, and its job's Traceparent refers to it.
func (t *Tracer) Middleware(next agent.HandlerFunc) agent.HandlerFunc {
	observed := agent.Observe(func(ctx context.Context, _ *agent.RawJob, outcome agent.HandlerOutcome) {
		span := trace.SpanFromContext(ctx)
		span.SetAttributes(attribute.String("orrery.outcome", cmp.Or(outcome.Outcome, "lost")))
		if outcome.ErrorKind != "" {
			setError(span, outcome.ErrorKind)
		}
	})(next)

	return func(ctx context.Context, j *agent.RawJob) (any, error) {
		ctx = trace.ContextWithSpanContext(ctx, trace.SpanContext{}) // a span around Agent.Run is not the parent
		ctx = propagation.TraceContext{}.Extract(ctx, propagation.MapCarrier{"traceparent": j.Traceparent})
		ctx, span := t.start(ctx, "process", j.Type, trace.SpanKindConsumer)
		defer span.End()

		if j.ID != 0 && span.IsRecording() {
			setJob(span, j.ID, j.Queue)
			span.SetAttributes(attribute.Int("orrery.job.attempt", j.Attempt))
		}

		traced := *j
		traced.Traceparent = t.Traceparent(ctx)
		return observed(ctx, &traced)
	}
}

func (t *Tracer) start(ctx context.Context, operation, jobType string, kind trace.SpanKind) (context.Context, trace.Span) {
	return t.tracer.Start(ctx, operation+" "+jobType, trace.WithSpanKind(kind), trace.WithAttributes(
		attribute.String("messaging.system", "orrery"),
		attribute.String("messaging.operation.name", operation),
		attribute.String("messaging.operation.type", operation),
		attribute.String("orrery.job.type", jobType),
	))
}

func setJob(span trace.Span, id job.ID, queue string) {
	span.SetAttributes(
		attribute.String("messaging.message.id", id.String()),
		attribute.String("messaging.destination.name", queue),
	)
}

func setError(span trace.Span, kind string) {
	span.SetAttributes(attribute.String("error.type", kind))
	span.SetStatus(codes.Error, "")
}
