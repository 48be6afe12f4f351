package otlp

import (
	"context"
	"log/slog"

	"github.com/orrery-io/orrery/internal/shared/traceparent"
	"github.com/orrery-io/orrery/internal/telemetry/tracing"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
)

const scopeName = "github.com/orrery-io/orrery/server"

// Backend implements tracing.Backend.
type Backend struct {
	// sampling exports nothing. Starting a span is the only way to consult the sampler that the SDK
	// builds from the environment.
	sampling trace.Tracer
	// exporting records every span, with the IDs that package tracing has chosen.
	exporting trace.Tracer
	onSpan    func()
}

// Backend returns a Backend that calls onSpan for each span that it sends into the pipeline. If sampler
// is nil, OTEL_TRACES_SAMPLER applies.
func (p *Pipeline) Backend(sampler sdktrace.Sampler, onSpan func()) *Backend {
	sampling := sdktrace.NewTracerProvider(sdktrace.WithSampler(sampler), sdktrace.WithResource(p.resource))
	exporting := p.Provider(sdktrace.WithSampler(sdktrace.AlwaysSample()), sdktrace.WithIDGenerator(presetIDs{}))
	return &Backend{sampling: sampling.Tracer(scopeName), exporting: exporting.Tracer(scopeName), onSpan: onSpan}
}

// Sample implements tracing.Backend.
func (b *Backend) Sample(parent traceparent.Context, name string) traceparent.Context {
	_, span := b.sampling.Start(parentContext(parent), name)
	span.End()
	c := span.SpanContext()
	return traceparent.Context{TraceID: c.TraceID(), Flags: byte(c.TraceFlags())}
}

// Export implements tracing.Backend.
func (b *Backend) Export(s *tracing.Span) {
	attrs := make([]attribute.KeyValue, 0, len(s.Attrs))
	for _, a := range s.Attrs {
		switch v := a.Value; {
		case v.Kind() == slog.KindInt64 && v.Int64() != 0:
			attrs = append(attrs, attribute.Int64(a.Key, v.Int64()))
		case v.Kind() == slog.KindString && v.String() != "":
			attrs = append(attrs, attribute.String(a.Key, v.String()))
		}
	}

	kind := trace.SpanKindInternal
	if s.IsClient {
		kind = trace.SpanKindClient
	}

	ctx := context.WithValue(parentContext(s.Parent), presetIDs{}, s.Context)
	_, span := b.exporting.Start(ctx, s.Name,
		trace.WithTimestamp(s.Start), trace.WithSpanKind(kind), trace.WithAttributes(attrs...))
	if s.ErrorKind != "" {
		span.SetAttributes(attribute.String("error.type", cleanErrorKind(s.ErrorKind)))
		span.SetStatus(codes.Error, "")
	}
	span.End(trace.WithTimestamp(s.End))
	b.onSpan()
}

// cleanErrorKind shortens a kind that a handler chose, and replaces invalid UTF-8, which would make
// the whole batch fail to encode.
func cleanErrorKind(kind string) string {
	const maxBytes = 128
	return string([]rune(kind[:min(len(kind), maxBytes)]))
}

func parentContext(c traceparent.Context) context.Context {
	if !c.IsValid() {
		return context.Background()
	}
	parent := trace.NewSpanContext(trace.SpanContextConfig{
		TraceID:    c.TraceID,
		SpanID:     c.SpanID,
		TraceFlags: trace.TraceFlags(c.Flags),
	})
	return trace.ContextWithRemoteSpanContext(context.Background(), parent)
}

// presetIDs is an ID generator that returns the IDs that Export put in the context. It is also their key.
type presetIDs struct{}

func (presetIDs) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	c, _ := ctx.Value(presetIDs{}).(traceparent.Context)
	return c.TraceID, c.SpanID
}

func (p presetIDs) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	_, id := p.NewIDs(ctx)
	return id
}
